/**
 * This module determines what the copies that nodes have read from their disks can be used for
 * (docs/internals/persistence.md, I29, I32, I36, I37 and I77). Nodes describe their copies in heartbeats; resume-plan.ts and
 * loss-plan.ts decide on them. It is pure.
 */
import type { Incarnation } from '../../../base/ids.js';
import type { DictionaryCommand } from '../dictionaries/dictionaries.js';
import { idOf, matchIn } from '../dictionaries/dictionary-id.js';
import type { SavedIncarnation, SavedLog } from '../leases/heartbeat.js';
import {
  departedMembers,
  formerMember,
  type Group,
  type GroupMember,
  neededMembers,
  shardPositionOf,
  sameMember,
  type ClusterMap,
} from '../map/cluster-map.js';
import { isAlive, isSucceededBy, isRemoved, type Observations } from '../map/observations.js';

/** Returns the running incarnation of the member's node if it has everything that the member held of the group. */
export function successorOf(observed: Observations, group: Group, member: GroupMember): Incarnation | undefined {
  return isOnDisk(observed, group, member) ? runningIncarnationOf(observed, member) : undefined;
}

export function runningIncarnationOf(observed: Observations, { nodeId }: GroupMember): Incarnation | undefined {
  return isAlive(observed, nodeId) && !isRemoved(observed, nodeId)
    ? observed.nodes.get(nodeId)?.incarnation
    : undefined;
}

/**
 * Returns whether a newer incarnation of the member's node, which may be down again, has reported a complete copy that
 * is neither stale nor diverged.
 */
export function isOnDisk(observed: Observations, group: Group, member: GroupMember): boolean {
  const copy = copyOf(observed, group, member);
  return copy?.isPartial === false && !hasDiverged(observed, group, copy) && !isStale(copy, copiesOf(observed, group));
}

/**
 * Returns the members whose copies claim to be complete but lack committed entries (I37) or have diverged (I77), as
 * after a restore of volume snapshots.
 */
export function staleMembers(observed: Observations, group: Group): readonly GroupMember[] {
  return group.inSync.filter(
    (member) => copyOf(observed, group, member)?.isPartial === false && !isOnDisk(observed, group, member),
  );
}

/**
 * Returns the members whose journals the group can roll back to, or none if they are too few. Journals from different moments
 * cannot be combined. The data holders alone can then still continue, because each has its whole partition (I37).
 */
export function journalsToRollBackTo(observed: Observations, group: Group, k: number): readonly GroupMember[] {
  const journals = group.inSync.flatMap((member) => {
    const copy = copyOf(observed, group, member);
    if (copy?.isJournaled !== true || hasDiverged(observed, group, copy)) return [];
    return runningIncarnationOf(observed, member) === undefined ? [] : [{ member, copy }];
  });
  const copies = journals.map(({ copy }) => copy);
  const current = journals.filter(({ copy }) => !isStale(copy, copies));
  const dataJournals = journals.filter(({ member }) => shardPositionOf(group, member.nodeId) < k);
  const chosen = [current, dataJournals].find(({ length }) => length >= neededMembers(group, k)) ?? [];
  return chosen.map(({ member }) => member);
}

/** Returns the running nodes whose copies need a dictionary that the Raft log must take back before they are used (I77 b). */
export function awaitingDictionaries(observed: Observations, group: Group): readonly GroupMember[] {
  return [...group.inSync, ...departedMembers(group)].filter((member) => {
    const copy = copyOf(observed, group, member);
    if (copy === undefined || hasDiverged(observed, group, copy)) return false;
    return (
      runningIncarnationOf(observed, member) !== undefined && dictionaryMatches(observed, copy).includes('missing')
    );
  });
}

export function planDictionaryRestore({ groups }: ClusterMap, observed: Observations): DictionaryCommand | undefined {
  for (const [nodeId, { heartbeat }] of observed.nodes) {
    const offered = heartbeat.offeredDictionary;
    if (offered === undefined || matchIn(observed.dictionaries ?? [], idOf(offered)) !== 'missing') continue;
    const isAwaited = groups.some((group) =>
      awaitingDictionaries(observed, group).some((member) => member.nodeId === nodeId),
    );
    if (isAwaited) return { type: 'restore-dictionary', ...offered };
  }
  return undefined;
}

/** Returns the copy that the member's node has reported for exactly that incarnation. */
export function reportedCopyOf(
  observed: Observations,
  { id }: Group,
  member: GroupMember,
): SavedIncarnation | undefined {
  const resumes = observed.nodes.get(member.nodeId)?.heartbeat.resumes ?? [];
  return resumes.find((reporter) => reporter.group === id && reporter.incarnation === member.incarnation);
}

function copyOf(observed: Observations, group: Group, member: GroupMember): SavedIncarnation | undefined {
  if (!isSucceededBy(observed, member)) return undefined;
  const own = reportedCopyOf(observed, group, member);
  const predecessor = formerMember(group, member.nodeId);
  if (predecessor === undefined || sameMember(predecessor, member)) return own;
  // I36 (c): nothing was committed since the shutdown image, so that image is whole, and so is any journal that starts from it.
  const copy = own ?? reportedCopyOf(observed, group, predecessor);
  return copy && { ...copy, isPartial: false, isJournaled: false };
}

function copiesOf(observed: Observations, group: Group): readonly SavedIncarnation[] {
  return [...group.inSync, ...departedMembers(group)]
    .flatMap((member) => copyOf(observed, group, member) ?? [])
    .filter((copy) => !hasDiverged(observed, group, copy));
}

/** Returns whether the copy was written under Raft entries that the cluster has lost, and cannot take back (I77 c). */
function hasDiverged(observed: Observations, group: Group, copy: SavedIncarnation): boolean {
  if (copy.logs.some(({ lastEpoch }) => lastEpoch > group.epoch)) return true;
  return dictionaryMatches(observed, copy).includes('other');
}

function dictionaryMatches(
  observed: Observations,
  { dictionaries = [] }: SavedIncarnation,
): readonly ReturnType<typeof matchIn>[] {
  return dictionaries.map((id) => matchIn(observed.dictionaries ?? [], id));
}

function isStale({ logs }: SavedIncarnation, others: readonly SavedIncarnation[]): boolean {
  return logs.some((log) => others.some((other) => other.logs.some((ahead) => lacksAppliedOf(log, ahead))));
}

function lacksAppliedOf(log: SavedLog, other: SavedLog): boolean {
  return log.position === other.position && (log.lastIndex < other.appliedIndex || log.lastEpoch < other.appliedEpoch);
}
