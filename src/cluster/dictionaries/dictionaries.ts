/**
 * The dictionaries that values are packed with (compression/value-packer.ts). Replicated like the list of nodes: they change only by entries of the
 * Raft log, so they are equal on all nodes at equal index.
 *
 * Values are packed with the newest, and read with any. Each has a number that no other ever gets. See docs/internals/replication.md, I20 to I22.
 */
import { LIMITS } from '../../base/limits.js';
import type { ClusterMap, GroupMember } from '../map/cluster-map.js';
import { lives, type Observations } from '../map/observations.js';

export interface Dictionary {
  readonly number: number;
  /** What values have in common: for nobody's eyes. Not to be logged, told or shown. */
  readonly bytes: Uint8Array;
}

export interface Dictionaries {
  /** Ascending. */
  readonly list: readonly Dictionary[];
  /** Of the one to pack with; 0: values stay as they are. */
  readonly open: number;
  /** Larger than every number that was ever given. */
  readonly next: number;
}

export const NO_DICTIONARIES: Dictionaries = { list: [], open: 0, next: 1 };

export type DictionaryCommand =
  /** Values are packed with it from now on, and with no other. Without effect if there are too many, or `number` is not the next. */
  | { readonly type: 'open-dictionary'; readonly number: number; readonly bytes: Uint8Array }
  /** Values are not packed any more. */
  | { readonly type: 'close-dictionary'; readonly number: number }
  /** Nothing is packed with it any more. Without effect if values still may be. */
  | { readonly type: 'drop-dictionary'; readonly number: number };

export function applyDictionaryCommand(dictionaries: Dictionaries, command: DictionaryCommand): Dictionaries {
  const { list, open, next } = dictionaries;
  const { number } = command;
  switch (command.type) {
    case 'open-dictionary':
      if (number !== next || list.length >= LIMITS.maxDictionaries) return dictionaries;
      return { list: [...list, { number, bytes: command.bytes }], open: number, next: next + 1 };
    case 'close-dictionary':
      return number === open ? { list, open: 0, next } : dictionaries;
    case 'drop-dictionary':
      if (number === open || !list.some((known) => known.number === number)) return dictionaries;
      return { list: list.filter((known) => known.number !== number), open, next };
  }
}

/** Those that nothing is packed with any more, and that go when no value needs them. */
export function closedDictionaries({ list, open }: Dictionaries): readonly number[] {
  return list.map(({ number }) => number).filter((number) => number !== open);
}

/**
 * The first that may go (I21): not in use, and every node that has a place in a group says, knowing the map as it is now, that nothing it leads is
 * packed with it. Undefined while that is not so, or somebody is missing or learns: another one may lead then, with what was there before.
 *
 * @param sinceIndex Raft index up to which every node has to have applied the map
 */
export function planDictionaryDrop(
  dictionaries: Dictionaries,
  { groups }: ClusterMap,
  observed: Observations,
  sinceIndex: number,
): DictionaryCommand | undefined {
  const [closed] = closedDictionaries(dictionaries);
  if (closed === undefined) return undefined;
  const isWhole = groups.every(
    ({ holders, inSync, joining }) => inSync.length === holders.length && joining.length === 0,
  );
  if (!isWhole || groups.length === 0) return undefined;
  // A node that has begun anew leads nothing and says so, while others are about to lead what it led.
  const isClear = (member: GroupMember): boolean => {
    const heartbeat = observed.nodes.get(member.nodeId)?.heartbeat;
    return (
      heartbeat !== undefined &&
      lives(observed, member) &&
      heartbeat.mapIndex >= Math.max(sinceIndex, observed.mapIndex) &&
      heartbeat.packedFrom > closed
    );
  };
  const isUnneeded = groups.every(({ inSync }) => inSync.every(isClear));
  return isUnneeded ? { type: 'drop-dictionary', number: closed } : undefined;
}
