/** Measures the request rates of a running Redis from two readings of its command statistics. */
import { amount, formatDuration } from '../../base/amounts.js';
import { COMMANDS } from '../../redis/commands/command-table.js';
import type { RedisConnection } from '../redis-source/connection.js';
import { NO_REQUESTS, type Rates, totalRateOf } from './request-costs.js';

export interface ObservedRates {
  /** Undefined if the server is idle or does not report them. */
  readonly rates: Rates | undefined;
  readonly notes: readonly string[];
}

type Server = Pick<RedisConnection, 'info'>;

const REMEDY = 'give the peak rates with --reads and --writes';

/** These commands cost time, but there is no figure for them. */
const UNCOUNTED = /^s?publish$/;

/** A module's command is not counted either. The statistics name a subcommand as `xgroup|create`. */
function isUncounted(command: string): boolean {
  return UNCOUNTED.test(command) || (command.includes('.') && !COMMANDS.has(command));
}

function kindOf(name: string): keyof Rates | undefined {
  const [command = ''] = name.split('|');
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
  const uncounted = new Map<string, number>();
  for (const [i, calls] of after.entries())
    for (const [command, count] of calls) {
      const [kind, rate] = [kindOf(command), (1_000 * (count - (before[i]?.get(command) ?? 0))) / elapsedMs];
      if (kind !== undefined) rates[kind] += rate;
      else if (rate > 0 && isUncounted(command)) uncounted.set(command, (uncounted.get(command) ?? 0) + rate);
    }
  const duration = formatDuration(elapsedMs);
  const isIdle = totalRateOf(rates) === 0;
  const roles = await Promise.all(servers.map(async (server) => (await server.info('replication')).get('role')));
  const isReplica = roles.includes('slave');
  const notes: string[] = [];
  if (isReplica)
    notes.push(
      `the server is a replica, so the reads at its primary are missing; give the primary's address, or --reads`,
    );
  if (isIdle)
    notes.push(`the server ${uncounted.size > 0 ? 'had no reads or writes' : 'was idle'} for ${duration}; ${REMEDY}`);
  else
    notes.push(
      `the rates were observed for ${duration}, without reads at other replicas; if that was a quiet time, ${REMEDY}`,
    );
  if (uncounted.size > 0) {
    const commands = [...uncounted].map(([command, rate]) => `${amount(rate)} ${command.toUpperCase()}`);
    notes.push(`the server also ran ${commands.join(', ')} a second, whose cores and traffic are not forecast`);
  }
  return { rates: isIdle ? undefined : rates, notes };
}

/** Replaces the observed requests of each kind for which a rate is given. */
export function withGivenRates(
  { reads, writes }: Partial<Record<'reads' | 'writes', number | undefined>>,
  observed: ObservedRates,
): ObservedRates {
  if (reads === undefined && writes === undefined) return observed;
  const rates = {
    ...(observed.rates ?? NO_REQUESTS),
    ...(reads !== undefined && { reads, mgets: 0 }),
    ...(writes !== undefined && { writes, msets: 0 }),
  };
  if (observed.rates !== undefined || (reads !== undefined && writes !== undefined)) return { ...observed, rates };
  const note =
    writes === undefined
      ? 'the plan is for no writes, although a write costs far more than a read; give --writes'
      : 'the plan is for no reads; give --reads';
  return { rates, notes: [...observed.notes, note] };
}
