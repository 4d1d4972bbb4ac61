/** Relates the eviction policy of a source to that of the cluster which replaces it. Pure. */
import { formatBytes } from '../../base/amounts.js';
import { type EvictionPolicy, policyNamed } from '../../core/store/reclaim/eviction-policy.js';
import type { DataSample } from './sample.js';

type Source = Pick<DataSample, 'policyName' | 'maxMemoryBytes' | 'redisBytes'>;

/** A source whose limit is this much higher than its data is expected to grow. */
const GROWTH_FACTOR = 1.25;

/** Returns the policy that serves the source's, if that is known. dcache has none that evicts by the time of a write. */
export function policyOf({ policyName = '' }: Source): EvictionPolicy | undefined {
  return policyNamed(policyName.replace(/-lrm$/, '-lru'));
}

/** @param given The policy that the user has chosen for the plan. */
export function policyNotes(source: Source, given: EvictionPolicy | undefined): readonly string[] {
  const { policyName, maxMemoryBytes = 0, redisBytes = Infinity } = source;
  const own = policyOf(source);
  const notes: string[] = [];
  if (given === undefined && own === undefined)
    notes.push('the plan evicts nothing, and refuses writes when it is full; for a cache, give --eviction lru');
  else if (given === undefined && own === 'noeviction')
    notes.push('like the source, the plan evicts nothing, and refuses writes when it is full');
  else if (given === undefined) notes.push(`the plan takes over the source's eviction policy, ${policyName}`);
  else if (own !== undefined && own !== given)
    notes.push(`the plan has --eviction ${given}, whereas the source has ${policyName}`);
  if (maxMemoryBytes > GROWTH_FACTOR * redisBytes) {
    const limit = `the source may grow to its maxmemory of ${formatBytes(maxMemoryBytes)}`;
    notes.push(`${limit}, but the plan is for today's data; to allow for that, give --data-size`);
  }
  return notes;
}

export interface PolicyMismatch {
  readonly text: string;
  /** Whether the cluster would refuse writes that the source accepts. */
  readonly isProblem: boolean;
}

/** @param cluster The policy of the destination, or undefined if there is none yet. */
export function policyMismatch(source: Source, cluster: EvictionPolicy | undefined): PolicyMismatch | undefined {
  const { policyName, maxMemoryBytes = 0 } = source;
  const own = policyOf(source);
  if (own === undefined || own === (cluster ?? 'noeviction')) return undefined;
  const has = `the source's eviction policy is ${policyName}`;
  if (cluster === undefined) return { text: `${has}, so start the nodes with --eviction ${own}`, isProblem: false };
  const remedy = `to take it over: dcache cluster config maxmemory-policy ${own}`;
  return {
    text: `${has}, and the cluster's is ${cluster}; ${remedy}`,
    isProblem: maxMemoryBytes > 0 && (cluster === 'noeviction' || own === 'lru'),
  };
}
