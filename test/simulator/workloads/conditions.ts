/** Names what a run may contain, so that a workload can say what it cannot bear. */
import type { FaultKind } from '../fault-counts.js';
import type { Parameters } from '../scenario/parameters.js';

export type Condition =
  | FaultKind
  | 'raft mode'
  | 'ecc mode'
  | 'the Map store'
  | 'older releases'
  | 'memory limits'
  | 'eviction'
  | 'declared losses'
  | 'undone writes'
  | 'no journals'
  | 'flushes'
  | 'changes of the default user'
  | 'keyspace events';

/** Returns what the run contains, apart from its workloads. */
export function conditionsOf(parameters: Parameters): readonly Condition[] {
  const { mode, store, memoryRules, ecc, mixedReleases, schedule } = parameters;
  const limits = memoryRules.filter(({ maxBytes }) => maxBytes < Infinity);
  const holds: Partial<Record<Condition, boolean>> = {
    [`${mode} mode`]: true,
    'the Map store': store === 'map',
    'older releases': mixedReleases !== undefined,
    'memory limits': limits.length > 0,
    eviction: limits.some(({ policy }) => policy !== 'noeviction'),
    'declared losses': ecc?.loss !== undefined,
    'undone writes': ecc?.journals?.settings.at(-1)?.persist === 'everysec',
    'no journals': ecc?.journals === undefined,
  };
  const names = Object.keys(holds) as readonly Condition[];
  return [...names.filter((name) => holds[name]), ...schedule.map(({ fault }) => fault)];
}
