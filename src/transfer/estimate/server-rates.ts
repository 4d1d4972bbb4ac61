/** Measures the request rates of a running Redis from two readings of its command statistics. */
import { formatDuration } from '../../base/amounts.js';
import { COMMANDS } from '../../redis/commands/command-table.js';
import type { RedisConnection } from '../redis-source/connection.js';
import { NO_REQUESTS, type Rates } from './request-costs.js';

export interface ObservedRates {
  /** Undefined if the server is idle or does not report them. */
  readonly rates: Rates | undefined;
  readonly notes: readonly string[];
}

type Server = Pick<RedisConnection, 'info'>;

const REMEDY = 'give the peak rates with --reads and --writes';

function kindOf(command: string): keyof Rates | undefined {
  if (command === 'mget') return 'mgets';
  if (command.startsWith('mset')) return 'msets';
  if (/^(eval|fcall)/.test(command)) return 'scripts';
  const flags = COMMANDS.get(command)?.flags ?? [];
  return flags.includes('write') ? 'writes' : flags.includes('readonly') ? 'reads' : undefined;
}

async function callsOf(server: Server): Promise<ReadonlyMap<string, number>> {
  const fields = [...(await server.info('commandstats'))];
  return new Map(
    fields.map(([name, value]) => [
      name.toLowerCase().replace('cmdstat_', ''),
      Number(/^calls=(\d+)/.exec(value)?.[1] ?? 0),
    ]),
  );
}

/**
 * Call it before sampling, whose own commands would count.
 * @param wait Waits between the readings, and returns the milliseconds that have passed.
 */
export async function observeRates(servers: readonly Server[], wait: () => Promise<number>): Promise<ObservedRates> {
  const unknown = (reason: string): ObservedRates => ({ rates: undefined, notes: [`${reason}; ${REMEDY}`] });
  const before = await Promise.all(servers.map(callsOf));
  if (before.some(({ size }) => size === 0)) return unknown('the server does not report INFO commandstats');
  const elapsedMs = await wait();
  const after = await Promise.all(servers.map(callsOf));
  if (before.some((calls, i) => [...calls].some(([command, count]) => (after[i]?.get(command) ?? 0) < count)))
    return unknown("the server's statistics were reset meanwhile");
  const rates = { ...NO_REQUESTS };
  for (const [i, calls] of after.entries())
    for (const [command, count] of calls) {
      const kind = kindOf(command);
      if (kind !== undefined) rates[kind] += (1_000 * (count - (before[i]?.get(command) ?? 0))) / elapsedMs;
    }
  const duration = formatDuration(elapsedMs);
  if (Object.values(rates).every((rate) => rate === 0)) return unknown(`the server was idle for ${duration}`);
  return {
    rates,
    notes: [
      `the rates were observed for ${duration}, without reads at other replicas; if that was a quiet time, ${REMEDY}`,
    ],
  };
}
