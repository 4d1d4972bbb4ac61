/**
 * Checks I3 and I11: the cluster map changes only through committed commands, identically on all nodes; a removal
 * leaves k members in sync; and every member of a new configuration was a member or a declared learner of the old one,
 * or is a successor. It also checks I17 and I18: a node has one shard position in a group, and moving a position never
 * leaves it without a member.
 */
import { ENTRY_KIND } from '../../../../src/base/entry-kind.js';
import { applyMapCommand } from '../../../../src/core/cluster/map/apply-map-command.js';
import {
  type ClusterMap,
  EMPTY_MAP,
  type Group,
  groupOf,
  kOf,
  sameMember,
} from '../../../../src/core/cluster/map/cluster-map.js';
import { decodeMapCommand, encodeMap } from '../../../../src/core/cluster/map/map-codec.js';
import type { MapCommand } from '../../../../src/core/cluster/map/map-commands.js';
import type { Entry } from '../../../../src/core/raft/types.js';

export interface MapChange {
  readonly index: number;
  /** The term in which it was proposed. */
  readonly term: number;
  readonly command: MapCommand;
  readonly before: ClusterMap;
  readonly after: ClusterMap;
}

interface Known {
  readonly from: number;
  readonly map: ClusterMap;
}

export class MapChecker {
  private readonly fail: (invariant: string, details: string) => void;
  private readonly onChange: (change: MapChange) => void;
  private readonly history: Known[] = [{ from: 0, map: EMPTY_MAP }];
  private lastIndex = 0;
  private moved = 0;

  constructor(parts: {
    fail(invariant: string, details: string): void;
    /** A committed command has changed the map. */
    onChange(change: MapChange): void;
  }) {
    this.fail = (invariant, details) => parts.fail(invariant, details);
    this.onChange = (change) => parts.onChange(change);
  }

  /** The newest map that is committed anywhere. */
  get map(): ClusterMap {
    return this.history.at(-1)?.map ?? EMPTY_MAP;
  }

  /** The highest Raft index that is known to be committed. */
  get index(): number {
    return this.lastIndex;
  }

  /** Epochs, joins and promotions so far. */
  get changes(): number {
    return this.history.length - 1;
  }

  /** The number of positions that have moved between live nodes. */
  get moves(): number {
    return this.moved;
  }

  /** Called when a control side reports these entries as committed. */
  onCommitted(entries: readonly Entry[]): void {
    for (const entry of entries) {
      if (entry.index !== this.lastIndex + 1) continue;
      this.lastIndex = entry.index;
      const command = mapCommandOf(entry);
      if (command === undefined) continue;
      const before = this.map;
      const after = applyMapCommand(before, command, entry.index);
      if (after === before) continue;
      this.history.push({ from: entry.index, map: after });
      for (const group of after.groups) this.checkGroup(command, groupOf(before, group.id), group, kOf(group));
      this.onChange({ index: entry.index, term: entry.term, command, before, after });
    }
  }

  /** Called when a control side sends its main thread the map at `index`. */
  onMap(host: string, index: number, map: ClusterMap): void {
    const expected = this.history.findLast(({ from }) => from <= index)?.map;
    if (index > this.lastIndex) this.fail('I3: the map follows from committed commands', `${host}: index ${index}`);
    else if (expected !== undefined && !Buffer.from(encodeMap(map)).equals(encodeMap(expected))) {
      this.fail('I3: the map follows from committed commands', `${host} has another one at ${index}`);
    }
  }

  /** Returns the group as it was in `epoch`, or undefined if that epoch is not committed or no longer kept. */
  inEpoch(group: number, epoch: number): Group | undefined {
    const known = this.history.findLast(({ map }) => groupOf(map, group)?.epoch === epoch);
    return known && groupOf(known.map, group);
  }

  /**
   * Checks that a position changes its holder only while that is out of the group, or by a move, with all members in
   * sync before and after.
   */
  private checkPositions(what: string, before: Group, after: Group): void {
    const all = [
      ...after.holders,
      ...after.joining.flatMap(({ nodeId, takes }) => (takes === undefined ? [] : nodeId)),
    ];
    if (new Set(all).size < all.length) this.fail('I17: a node has one position in a group', what);
    const isWhole = ({ inSync, holders }: Group): boolean => inSync.length === holders.length;
    const isMoving = after.joining.some(({ takes }) => takes !== undefined);
    if (isMoving && (!isWhole(after) || after.joining.length > 1)) {
      this.fail('I17: a position moves only while no member is missing or learning', what);
    }
    for (const [position, nodeId] of after.holders.entries()) {
      const holder = before.holders[position];
      if (holder === nodeId) continue;
      const wasMember = [...before.inSync, ...before.joining].some((member) => member.nodeId === holder);
      if (wasMember && !(isWhole(before) && isWhole(after)))
        this.fail('I18: a move leaves no position without a member', what);
      if (wasMember) this.moved++;
    }
  }

  private checkGroup(command: MapCommand, before: Group | undefined, after: Group, k: number): void {
    if (before === undefined || before === after) return;
    const what = `${command.type} in group ${after.id}, epoch ${after.epoch}`;
    const changed = (part: (group: Group) => unknown): boolean =>
      JSON.stringify(part(before)) !== JSON.stringify(part(after));
    const isNewEpoch = after.epoch !== before.epoch;
    // A target's epoch rises above those of its sources (I72 d).
    const isRaised = command.type === 'switch-slots' && command.target === after.id && after.epoch > before.epoch;
    if (isNewEpoch && after.epoch !== before.epoch + 1 && !isRaised) this.fail('I3: epochs grow by one', what);
    if (!isNewEpoch && changed(({ inSync, acting, lossGeneration }) => [inSync, acting, lossGeneration])) {
      this.fail('I3: a configuration changes with its epoch', what);
    }
    if (after.lossGeneration === 0 && after.isSalvaging !== true && after.inSync.length < k)
      this.fail('I3: no removal leaves fewer than k in sync', what);
    this.checkPositions(what, before, after);
    if (command.type === 'cold-start') return;
    for (const member of after.inSync) {
      if (before.inSync.some((other) => sameMember(other, member))) continue;
      const learner = before.joining.find((other) => sameMember(other, member));
      const isDeclared =
        command.type === 'promote' &&
        learner !== undefined &&
        learner.orphans === undefined &&
        command.epoch === before.epoch &&
        command.declarations.every(
          ({ joinIndex, epoch, learner: declared }) =>
            joinIndex === learner.joinIndex && epoch === before.epoch && sameMember(declared, member),
        );
      const position = after.holders.indexOf(member.nodeId);
      const startsEmpty = command.type === 'accept-loss' && after.logStarts[position] === before.versionFloor;
      const isSuccessor =
        ['resume', 'undo'].includes(command.type) &&
        [...before.inSync, ...(before.former ?? [])].some(({ nodeId }) => nodeId === member.nodeId);
      const isRolledBackTo =
        command.type === 'accept-loss' && command.rollBack?.joinIndexes.includes(learner?.joinIndex ?? 0) === true;
      if (!isDeclared && !startsEmpty && !isSuccessor && !isRolledBackTo)
        this.fail('I11: members were members or declared learners', `${member.nodeId} by ${what}`);
    }
  }
}

/** The map command that an entry of the log carries, if it does. */
export function mapCommandOf({ type, data }: Entry): MapCommand | undefined {
  return type === 'normal' && data[0] === ENTRY_KIND.map ? decodeMapCommand(data) : undefined;
}
