/** Decides which keys and jobs are quarantined, given their strikes and the cluster map (I167 b). */
import { type ClusterMap, groupOf } from '../map/cluster-map.js';
import {
  jobSubject,
  keySubject,
  LISTED_KEY_BYTES,
  type PausableJob,
  STRIKES_TO_QUARANTINE,
  type Trigger,
} from './strikes.js';
import type { SuspectCopy } from './suspect-copies.js';

/** Returns whether requests and jobs are refused for this trigger now. */
export function isQuarantined(
  { count, group: id }: Trigger,
  map: ClusterMap,
  suspects: readonly SuspectCopy[],
): boolean {
  if (count >= STRIKES_TO_QUARANTINE) return true;
  const group = id === undefined ? undefined : groupOf(map, id);
  if (group === undefined) return false;
  return group.inSync.length < group.holders.length || suspects.some((copy) => copy.group === id);
}

export class Quarantines {
  readonly all: readonly Trigger[];
  private readonly keys = new Map<string, Trigger>();
  private readonly jobs = new Map<string, Trigger>();
  /** The lengths of the keys, which spare most requests the conversion of theirs. */
  private readonly lengths = new Set<number>();

  constructor(quarantined: readonly Trigger[] = []) {
    this.all = quarantined;
    for (const trigger of quarantined) {
      (trigger.kind === 'key' ? this.keys : this.jobs).set(trigger.subject, trigger);
      if (trigger.kind === 'key') this.lengths.add(lengthClassOf(trigger.subject));
    }
  }

  ofKey(key: Uint8Array): Trigger | undefined {
    return this.lengths.has(lengthClassOf(key)) ? this.keys.get(keySubject(key)) : undefined;
  }

  ofJob(job: PausableJob, partition: string): Trigger | undefined {
    if (this.jobs.size === 0) return undefined;
    return this.jobs.get(jobSubject('writes', partition)) ?? this.jobs.get(jobSubject(job, partition));
  }
}

function lengthClassOf({ length }: { readonly length: number }): number {
  return Math.min(length, LISTED_KEY_BYTES + 1);
}
