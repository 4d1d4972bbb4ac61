/** Lists the situations that clients must reach over many runs, and counts their occurrences. */
import type { Mode } from '../../src/base/ids.js';

const IN_ANY_MODE = [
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
  'queues found linearizable',
  'waits served after a take-over',
  'waits served in their order',
  'ends of keys told',
  'masters replaced',
  'manual failovers',
] as const;
/** Memory limits and near caches are drawn only in ecc mode. */
const IN_ECC_MODE = [
  'writes refused for want of memory',
  'reads answered near',
  'transaction histories found serializable',
  'copies recalled',
  'near reads put off',
  'departed members put back in sync',
  'shutdown images adopted by a journal',
] as const;

export type Situation = (typeof IN_ANY_MODE)[number] | (typeof IN_ECC_MODE)[number];

export class Reach {
  private readonly times: Map<Situation, number>;

  constructor(mode: Mode) {
    const situations = mode === 'ecc' ? [...IN_ANY_MODE, ...IN_ECC_MODE] : IN_ANY_MODE;
    this.times = new Map(situations.map((name) => [name, 0]));
  }

  count(situation: Situation): void {
    this.times.set(situation, (this.times.get(situation) ?? 0) + 1);
  }

  counts(): Readonly<Record<string, number>> {
    return Object.fromEntries(this.times);
  }
}
