/** Lists the suspect copies of partitions in the registry (docs/internals/containment.md, I165). */
import {
  type ClusterMap,
  type Group,
  type GroupMember,
  groupOf,
  kOf,
  membersOf,
  primaryOf,
  sameMember,
} from '../map/cluster-map.js';
import { EMPTY_REGISTRY, type Registry, type RegistryEntry } from '../membership/registry.js';
import { encodeValue, entriesOfKind, entryName, type RegistryEntries } from './containment-entries.js';

export interface SuspectCopy extends GroupMember {
  readonly group: number;
  readonly position: number;
}

/** Returns all listings, including those of processes that have ended. */
export function suspectsIn(entries: RegistryEntries): readonly SuspectCopy[] {
  return entriesOfKind<readonly SuspectCopy[]>(entries, 'suspect').flatMap(([, copies]) => copies);
}

const parsed = new WeakMap<Registry, readonly SuspectCopy[]>();

/** Works like `suspectsIn`, for the planner, which asks with each heartbeat. */
export function suspectsOfRegistry(registry: Registry = EMPTY_REGISTRY): readonly SuspectCopy[] {
  let suspects = parsed.get(registry);
  if (suspects === undefined) parsed.set(registry, (suspects = suspectsIn(registry.entries)));
  return suspects;
}

/** Returns the listings whose nodes are still in sync. */
export function suspectsInSync(suspects: readonly SuspectCopy[], map: ClusterMap): readonly SuspectCopy[] {
  return suspects.filter((copy) => groupOf(map, copy.group)?.inSync.some((member) => sameMember(member, copy)));
}

/** Returns the entry that replaces all listings of a node. */
export function suspectsEntry(nodeId: string, copies: readonly SuspectCopy[]): RegistryEntry {
  return [entryName('suspect', nodeId), copies.length === 0 ? '' : encodeValue(copies)];
}

/** Returns whether the member has a suspect copy of that partition or, without a position, of any in the group. */
export function isSuspect(
  suspects: readonly SuspectCopy[],
  group: Group,
  member: GroupMember,
  position?: number,
): boolean {
  return suspects.some(
    (copy) => copy.group === group.id && sameMember(copy, member) && copy.position === (position ?? copy.position),
  );
}

/** Why a partition with a suspect copy cannot continue (I165 c). */
export interface Stoppage {
  /** Whether its primary has a good copy, and so still serves reads. */
  readonly servesReads: boolean;
  readonly hasGoodCopy: boolean;
}

/** Returns undefined if the partition has no suspect copy, or the group can do without the nodes that have one. */
export function stoppageOf(suspects: readonly SuspectCopy[], group: Group, position: number): Stoppage | undefined {
  const members = membersOf(group, kOf(group), position);
  const good = members.filter((member) => !isSuspect(suspects, group, member, position));
  const staying = group.inSync.filter((member) => !isSuspect(suspects, group, member));
  if (good.length === members.length || staying.length >= kOf(group)) return undefined;
  const primary = primaryOf(group, position);
  return { servesReads: primary !== undefined && good.includes(primary), hasGoodCopy: good.length > 0 };
}

/** Returns whether a holder needs a suspect primary in order to resync. A parity holder needs all primaries. */
export function isResyncBlocked(suspects: readonly SuspectCopy[], group: Group, nodeId: string): boolean {
  const own = group.holders.findIndex((holder) => holder === nodeId);
  return suspects.some((copy) => {
    if (copy.group !== group.id || (own < kOf(group) && copy.position !== own)) return false;
    const primary = primaryOf(group, copy.position);
    return primary !== undefined && sameMember(primary, copy);
  });
}
