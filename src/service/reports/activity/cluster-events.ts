/**
 * Records recent cluster events as one node saw them: failures, joins, departures, leader changes, reshapes and moves
 * of shard positions. Pure.
 */
import { type ClusterMap, groupOf } from '../../../core/cluster/map/cluster-map.js';
import type { ClusterView } from '../../../core/cluster/view.js';
import { describeShapeChange } from '../status/reshape-status.js';
import { describeCause, type Suspect } from '../status/suspects.js';

export interface ClusterEvent {
  /** The time in ms since the Unix epoch. */
  readonly atMs: number;
  readonly text: string;
}

export const downEvent = (nodeId: string): string => `${nodeId} is down`;

const MAX_EVENTS = 100;
/** Shard positions move one at a time, so moves between the same nodes within this interval form one event. */
const MERGE_WINDOW_MS = 60_000;

/** The latest move of shard positions between two nodes. */
interface Move {
  readonly description: string;
  readonly atMs: number;
  readonly places: number;
}

export class ClusterEvents {
  private readonly events: ClusterEvent[] = [];
  private view: ClusterView | undefined;
  /** The term of the last known leader. */
  private leaderTerm = Infinity;
  private map: ClusterMap | undefined;
  /**
   * The nodes that were reported as gone. Only these are reported as back, because a starting node also sees nodes
   * appear that were there all along.
   */
  private readonly departed = new Set<string>();
  private moves: readonly Move[] = [];
  private excluded: readonly string[] = [];

  /** The events, newest first. */
  get all(): readonly ClusterEvent[] {
    const moves = this.moves.map(({ description, atMs, places }) => ({
      atMs,
      text: `${description}${places === 1 ? '' : ` (${places} shard positions)`}`,
    }));
    return [...this.events, ...moves].sort((a, b) => b.atMs - a.atMs).slice(0, MAX_EVENTS);
  }

  /** Returns whether the latest map has one of these nodes in sync. */
  hasInSyncMember(nodeIds: readonly string[]): boolean {
    return this.map?.groups.some(({ inSync }) => inSync.some(({ nodeId }) => nodeIds.includes(nodeId))) ?? false;
  }

  onView(view: ClusterView, atMs: number): void {
    const before = this.view;
    // A node that sees too few others may itself be partitioned, so the nodes that it misses prove nothing.
    if (view.members.length === 0 || view.up < view.needed) return;
    this.view = view;
    for (const text of changesOf(before ?? view, view)) this.add({ atMs, text });
    this.onLeader(view, atMs);
    if (before === undefined) return;
    for (const { nodeId } of view.members) {
      const isGone = view.missing.includes(nodeId);
      if (isGone && !before.missing.includes(nodeId) && !this.departed.has(nodeId)) {
        this.departed.add(nodeId);
        this.add({ atMs, text: downEvent(nodeId) });
      } else if (!isGone && this.departed.delete(nodeId)) this.add({ atMs, text: `${nodeId} is back` });
    }
  }

  /** The text has no figures, because the events of several nodes are merged only if their texts are equal. */
  onExcluded(excluded: readonly Pick<Suspect, 'nodeId' | 'cause'>[], atMs: number): void {
    const nodeIds = excluded.map(({ nodeId }) => nodeId);
    const before = this.excluded;
    this.excluded = nodeIds;
    for (const id of before) if (!nodeIds.includes(id)) this.add({ atMs, text: `${id} is no longer excluded` });
    for (const { nodeId, cause } of excluded)
      if (!before.includes(nodeId))
        this.add({ atMs, text: `${nodeId} was excluded because it ${describeCause(cause)}` });
  }

  onMap(map: ClusterMap, atMs: number): void {
    const before = this.map;
    this.map = map;
    const text = before && describeShapeChange(before, map);
    if (text !== undefined) this.add({ atMs, text });
    for (const { id, holders } of map.groups) {
      const held = (before && groupOf(before, id))?.holders ?? holders;
      for (const [position, holder] of holders.entries()) {
        if (held[position] !== holder) this.addMove(`${holder} took over shards of ${held[position]}`, atMs);
      }
    }
  }

  /** A node that starts, or loses touch with the leader for a moment, learns of a leader without an election. */
  private onLeader({ members, leader, term }: ClusterView, atMs: number): void {
    const nodeId = members.find(({ raftId }) => raftId === leader)?.nodeId;
    if (nodeId === undefined) return;
    if (term > this.leaderTerm) this.add({ atMs, text: `${nodeId} was elected leader` });
    this.leaderTerm = term;
  }

  private addMove(description: string, atMs: number): void {
    const last = this.moves.find((move) => move.description === description && atMs - move.atMs < MERGE_WINDOW_MS);
    const others = this.moves.filter((move) => move !== last);
    this.moves = [...others, { description, atMs, places: 1 + (last?.places ?? 0) }].slice(-MAX_EVENTS);
  }

  private add(event: ClusterEvent): void {
    this.events.push(event);
    if (this.events.length > MAX_EVENTS) this.events.shift();
  }
}

function changesOf(before: ClusterView, now: ClusterView): readonly string[] {
  const [known, names] = [before, now].map(({ members }) => members.map(({ nodeId }): string => nodeId));
  const wasMember = (nodeId: string): boolean => known?.includes(nodeId) === true;
  const isMember = (nodeId: string): boolean => names?.includes(nodeId) === true;
  return [
    ...(names ?? []).filter((nodeId) => !wasMember(nodeId)).map((nodeId) => `${nodeId} has joined`),
    ...(known ?? []).filter((nodeId) => !isMember(nodeId)).map((nodeId) => `${nodeId} was removed`),
  ];
}

/** Reports of the same event from several nodes fall within this interval. */
const DEDUP_WINDOW_MS = 15_000;

/** Merges the events of several nodes, keeping the first observation of each. Returns them newest first. */
export function mergeEvents(all: readonly (readonly ClusterEvent[])[]): readonly ClusterEvent[] {
  const merged: ClusterEvent[] = [];
  for (const event of all.flat().sort((a, b) => a.atMs - b.atMs)) {
    const isKnown = merged.some(({ atMs, text }) => text === event.text && event.atMs - atMs < DEDUP_WINDOW_MS);
    if (!isKnown) merged.push(event);
  }
  return merged.reverse();
}
