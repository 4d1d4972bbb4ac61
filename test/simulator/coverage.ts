/** Lists the situations that clients must reach over many runs, and counts their occurrences. */
import type { Mode } from '../../src/base/ids.js';

const COMMON_POINTS = [
  'values of several fragments written',
  'keys seen to expire',
  'absolute times checked',
  'conditions that failed',
  'increments of what is no number',
  'computed values stored',
  'computed values that came too late',
  'users changed',
  'hashes of several buckets read',
  'large collections changed or ended',
  'scripts carried out',
  'keys moved between databases',
  'whole databases read',
  'queues found linearizable',
  'waits served after a take-over',
  'waits served in their order',
  'ends of keys told',
  'masters replaced',
  'manual failovers',
  'key spaces equal to their reference',
  'races with a serial order',
  'events and messages received',
  'invalidations received',
  'backups checked',
  'nodes removed',
  'status reports checked',
  'commands refused for lack of permission',
  'stream entries acknowledged',
  'evicted keys seen to be missing',
  'backlogs drained in a full store',
] as const;
/** Memory limits and near caches are drawn only in ecc mode. */
const ECC_POINTS = [
  'writes refused for want of memory',
  'reads answered near',
  'transaction histories found serializable',
  'copies recalled',
  'near reads put off',
  'departed members put back in sync',
  'shutdown images adopted by a journal',
  'images that refer to parity files',
  'targets compared with their sources',
  'migrations aborted',
  'fences lifted',
  'reshapes finished',
  'exceptions planted',
  'copies made suspect',
  'requests for quarantined keys',
] as const;

const RAFT_POINTS = ['one-off errors in entries', 'writes made void'] as const;

export type CoveragePoint = (typeof RAFT_POINTS)[number] | (typeof COMMON_POINTS)[number] | (typeof ECC_POINTS)[number];

export class Coverage {
  private readonly times: Map<CoveragePoint, number>;

  constructor(mode: Mode) {
    const points = mode === 'ecc' ? [...COMMON_POINTS, ...ECC_POINTS] : [...COMMON_POINTS, ...RAFT_POINTS];
    this.times = new Map(points.map((name) => [name, 0]));
  }

  count(point: CoveragePoint): void {
    this.times.set(point, (this.times.get(point) ?? 0) + 1);
  }

  counts(): Readonly<Record<string, number>> {
    return Object.fromEntries(this.times);
  }
}
