/**
 * The benchmark's interface to a system that dcache is compared with. The benchmark starts the system on free loopback
 * ports, and stops and removes it.
 */
import { spawnSync } from 'node:child_process';
import { DcacheError } from '../../base/errors.js';
import type { CacheConnection } from '../run/cache-connection.js';

export interface BenchSystem extends CacheConnection {
  /** The name shown in tables, such as "ecc RS(3,2)" or "redis, 2 replicas, WAIT 2". */
  readonly name: string;
  readonly version: string;
  /** The number of nodes that may fail simultaneously without loss of acknowledged writes. */
  readonly tolerates: number;
  readonly processes: number;
  /**
   * Returns the bytes that hold the entries across all processes, by the system's own accounting, excluding what the
   * empty system uses.
   */
  heldBytes(): Promise<number>;
  readonly pids: readonly number[];
  /** Closes connections, kills the processes and removes their data. Idempotent. */
  close(): Promise<void>;
}

const START_TIMEOUT_MS = 30_000;
const POLL_MS = 100;

/** Returns the first line of `program --version`, or undefined if the program is not installed. */
export function versionOf(program: string): string | undefined {
  const { status, stdout } = spawnSync(program, ['--version'], {
    encoding: 'utf8',
    timeout: 10_000,
    killSignal: 'SIGKILL',
  });
  return status === 0 ? stdout.split('\n')[0]?.trim() : undefined;
}

/**
 * Polls until `condition` returns a value. Rejects with UNREACHABLE after 30 s, or with the signal's reason on abort.
 */
export async function untilReady<T>(
  what: string,
  signal: AbortSignal,
  condition: () => Promise<T | undefined>,
): Promise<T> {
  const deadlineMs = performance.now() + START_TIMEOUT_MS;
  for (;;) {
    signal.throwIfAborted();
    const value = await condition().catch(() => undefined); // It is not up yet.
    if (value !== undefined) return value;
    if (performance.now() > deadlineMs)
      throw new DcacheError('UNREACHABLE', `${what} does not respond ${START_TIMEOUT_MS / 1000} s after its start`);
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  }
}

/**
 * Creates the error for a missing client library that a source checkout has but the published package does not depend
 * on.
 */
export function missingClient(library: string, system: string, cause: unknown): DcacheError {
  return new DcacheError(
    'CONFIG_INVALID',
    `a comparison with ${system} needs the package ${library}, which cannot be loaded: npm install ` +
      `${library}, or exclude ${system} with --only`,
    { cause },
  );
}
