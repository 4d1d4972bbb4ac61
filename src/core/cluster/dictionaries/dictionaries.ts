/**
 * This module holds the dictionaries that values are compressed with (compression/value-compressor.ts). They are replicated
 * like the member list: they change only through Raft log entries, so all nodes have the same dictionaries at the same
 * index.
 *
 * Values are compressed with the newest dictionary and can be read with any. A dictionary's number is never reused. See
 * docs/internals/dictionaries.md, I20 to I22.
 */
import { LIMITS } from '../../../base/limits.js';
import type { ClusterMap, GroupMember } from '../map/cluster-map.js';
import { isMemberAlive, type Observations } from '../map/observations.js';
import type { Dictionary } from './dictionary-id.js';

export type { Dictionary };

export interface Dictionaries {
  /** The dictionaries in ascending order of number. */
  readonly list: readonly Dictionary[];
  /** The number of the dictionary to compress with, or 0 if values are not compressed. */
  readonly open: number;
  /** The next dictionary number, which is larger than every number ever assigned. */
  readonly next: number;
  /** Lower-numbered dictionaries were trained on flushed data. They are dropped even if no other one is open (I70). */
  readonly retiredBelow: number;
  /** The value of the registry entry FLUSH_COUNT for which dictionaries were last retired. */
  readonly flushCount: number;
}

/** The registry entry that counts flushes (service/dictionary-retirement.ts). */
export const FLUSH_COUNT = 'compression:flushes';

export const NO_DICTIONARIES: Dictionaries = { list: [], open: 0, next: 1, retiredBelow: 0, flushCount: 0 };

export type DictionaryCommand =
  /**
   * Makes this the only dictionary that values are compressed with from now on. It has no effect if there are too many
   * dictionaries or `number` is not the next number.
   */
  | ({ readonly type: 'open-dictionary' } & Dictionary)
  /** Adds a closed dictionary that saved values need, even beyond the maximum count, unless its number is in use (I77). */
  | ({ readonly type: 'restore-dictionary' } & Dictionary)
  /** Values are no longer compressed with this dictionary. */
  | { readonly type: 'close-dictionary'; readonly number: number }
  /** No value is compressed with the dictionary any more. Has no effect if the dictionary is still open. */
  | { readonly type: 'drop-dictionary'; readonly number: number }
  /** Closes and retires all dictionaries, unless that has been done for the flush with this `number`. */
  | { readonly type: 'retire-dictionaries'; readonly number: number };

export function applyDictionaryCommand(dictionaries: Dictionaries, command: DictionaryCommand): Dictionaries {
  const { list, open, next } = dictionaries;
  const { number } = command;
  switch (command.type) {
    case 'open-dictionary': {
      if (number !== next || list.length >= LIMITS.maxDictionaries) return dictionaries;
      const { bytes, isZstandard } = command;
      return { ...dictionaries, list: [...list, { number, bytes, isZstandard }], open: number, next: next + 1 };
    }
    case 'restore-dictionary': {
      if (list.some((known) => known.number === number)) return dictionaries;
      const { bytes, isZstandard } = command;
      const restored = [...list, { number, bytes, isZstandard }].sort((a, b) => a.number - b.number);
      return { ...dictionaries, list: restored, next: Math.max(next, number + 1) };
    }
    case 'close-dictionary':
      return number === open ? { ...dictionaries, open: 0 } : dictionaries;
    case 'drop-dictionary':
      if (number === open || !list.some((known) => known.number === number)) return dictionaries;
      return { ...dictionaries, list: list.filter((known) => known.number !== number) };
    case 'retire-dictionaries':
      if (number <= dictionaries.flushCount) return dictionaries;
      return { ...dictionaries, open: 0, retiredBelow: next, flushCount: number };
  }
}

/**
 * Returns the numbers of the dictionaries that are no longer used for compression. They are dropped when no value needs
 * them.
 */
export function closedDictionaries({ list, open }: Dictionaries): readonly number[] {
  return list.map(({ number }) => number).filter((number) => number !== open);
}

/** Returns the number of dictionaries that a flush has retired, and that have not been dropped yet. */
export function retiredDictionaryCount({ list, retiredBelow }: Dictionaries): number {
  return list.filter(({ number }) => number < retiredBelow).length;
}

export function droppedDictionaryCount({ list, next }: Dictionaries): number {
  return next - 1 - list.length;
}

/**
 * Plans to drop the first closed dictionary (I21). Every node with a shard position must have reported, knowing the
 * current map, that no value for which it is primary is compressed with it. Returns undefined until then, and while any
 * node is missing or learning, because another node may then become primary with older data.
 *
 * @param sinceIndex The Raft index up to which every node must have applied the map.
 */
export function planDictionaryDrop(
  dictionaries: Dictionaries,
  { groups, reshape }: ClusterMap,
  observed: Observations,
  sinceIndex: number,
): DictionaryCommand | undefined {
  const [closed] = closedDictionaries(dictionaries);
  // A migration copies compressed records behind the scan of the new primary (I72 e).
  if (closed === undefined || reshape !== undefined) return undefined;
  const isWhole = groups.every(
    ({ holders, inSync, joining }) => inSync.length === holders.length && joining.length === 0,
  );
  if (!isWhole || groups.length === 0) return undefined;
  // A restarted node reports no partitions, while others are about to take over its former ones.
  const isClear = (member: GroupMember): boolean => {
    const heartbeat = observed.nodes.get(member.nodeId)?.heartbeat;
    return (
      heartbeat !== undefined &&
      isMemberAlive(observed, member) &&
      heartbeat.mapIndex >= Math.max(sinceIndex, observed.mapIndex) &&
      heartbeat.packedFrom > closed
    );
  };
  const isUnneeded = groups.every(({ inSync }) => inSync.every(isClear));
  return isUnneeded ? { type: 'drop-dictionary', number: closed } : undefined;
}
