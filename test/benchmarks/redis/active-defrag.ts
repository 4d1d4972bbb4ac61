/**
 * Turns on Valkey's active defragmentation. Without it, the pages of deleted keys stay resident while one key on them
 * lives, whereas dcache always cleans its segments.
 */
import { Redis } from 'ioredis';
import { versionOf } from '../../../src/bench/rivals/rival.js';
import { pause } from '../../../src/bench/run/stop-signals.js';

/**
 * The defaults ignore up to 100 MB of fragmentation, and may spend only 1% of the time on it. A benchmark has less data
 * and less time than a real cache. A build that cannot defragment does not start with these flags.
 */
export const DEFRAG_FLAGS: readonly string[] = Object.entries({
  activedefrag: 'yes',
  'active-defrag-ignore-bytes': '1mb',
  'active-defrag-cycle-min': '25',
}).flatMap(([name, value]) => [`--${name}`, value]);

const POLL_MS = 500;
const DEADLINE_MS = 10 * 60_000;

/** Throws a RangeError unless the program runs and has jemalloc, which defragmentation needs. */
export function checkCanDefragment(program: string): void {
  const version = versionOf(program);
  const advice = 'name another build with --valkey=PROGRAM, or pass --valkey=none';
  if (version === undefined) throw new RangeError(`${program} cannot be run; ${advice}`);
  if (!version.includes('malloc=jemalloc'))
    throw new RangeError(`${program} was built without jemalloc, which activedefrag needs; ${advice}`);
}

/** Resolves when the server is not defragmenting. Rejects if it has `activedefrag` off, or does not finish. */
export async function untilDefragmented(port: number, signal: AbortSignal): Promise<void> {
  const redis = new Redis({ host: '127.0.0.1', port, retryStrategy: () => null });
  redis.on('error', () => undefined); // Commands reject.
  try {
    const [, setting] = (await redis.config('GET', 'activedefrag')) as string[];
    if (setting !== 'yes') throw new Error('Valkey has activedefrag off');
    for (let waitedMs = 0; waitedMs < DEADLINE_MS; waitedMs += POLL_MS) {
      // The pause comes first, because a timer of the server starts each cycle.
      await pause(POLL_MS, signal);
      if (/^active_defrag_running:0\b/m.test(await redis.info('memory'))) return;
    }
    throw new Error(`Valkey is still defragmenting after ${DEADLINE_MS / 60_000} minutes`);
  } finally {
    redis.disconnect();
  }
}
