/**
 * Orders the writes of one connection across keys (docs/internals/replication.md, I40).
 *
 * A *lane* (ordering domain) is a partition, or the whole keyspace in raft mode. Small writes that are sent to a lane in order take effect
 * in that order, so they need no tracking. A write that must wait, or that later ones could overtake, blocks its lane.
 *
 * Across lanes, a push waits until the earlier data writes have been answered. Those are only counted, by *generation*:
 * a push that has to wait closes the current one.
 */

/**
 * How a command is ordered. A `push` adds to a list, sorted set or stream, and a `pop` is any other write to one. All
 * other writes are `data`.
 */
export type AccessKind = 'read' | 'data' | 'push' | 'pop';

/** Work that starts once all its conditions are met. */
export interface Gated {
  /** Adds a condition. */
  addCondition(): void;
  /** Reports that one condition is met. */
  unblock(): void;
}

export interface Generation {
  /** The number of its data writes that have not been answered. */
  open: number;
  /** The lane of all those writes, or SEVERAL_LANES. */
  lane: number;
  /** The pushes that wait for this generation and all earlier ones. */
  readonly pushes: Gated[];
}

const SEVERAL_LANES = -1;

export class WriteOrder<Work extends Gated> {
  /** The writes of each blocked lane, in order. Only the first may start. */
  private readonly lanes = new Map<number, Work[]>();
  private current: Generation = { open: 0, lane: SEVERAL_LANES, pushes: [] };
  /** The closed generations, oldest first. The first has open writes. */
  private readonly closed: Generation[] = [];

  /** Whether any write may be waiting. */
  get hasWaiters(): boolean {
    return this.lanes.size > 0 || this.closed.length > 0;
  }

  get hasWaitingPushes(): boolean {
    return this.closed.length > 0;
  }

  /** Returns the last write that blocks the lane, or undefined if the lane is free. */
  lastIn(lane: number): Work | undefined {
    return this.lanes.size === 0 ? undefined : this.lanes.get(lane)?.at(-1);
  }

  /** Blocks the lane for later writes until `leave`. */
  enter(lane: number, work: Work): void {
    const queue = this.lanes.get(lane);
    if (queue === undefined) return void this.lanes.set(lane, [work]);
    queue.push(work);
    work.addCondition();
  }

  /** Removes the first write of the lane. */
  leave(lane: number): void {
    const queue = this.lanes.get(lane);
    queue?.shift();
    if (queue?.[0] === undefined) this.lanes.delete(lane);
    else queue[0].unblock();
  }

  /** Counts a data write. The result must be passed to `onAnswered`. */
  onDataWrite(lane: number): Generation {
    const { current } = this;
    current.lane = current.open++ === 0 || current.lane === lane ? lane : SEVERAL_LANES;
    return current;
  }

  onAnswered(generation: Generation): void {
    generation.open--;
    while (this.closed[0]?.open === 0) for (const push of this.closed.shift()?.pushes ?? []) push.unblock();
  }

  /** Returns whether a push to the lane must wait for data writes to other lanes. */
  hasDataInOtherLanes(lane: number): boolean {
    const isOtherLane = (generation: Generation): boolean => generation.open > 0 && generation.lane !== lane;
    return isOtherLane(this.current) || this.closed.some(isOtherLane);
  }

  /** Makes a push wait for all data writes so far, of which at least one must be open. */
  waitForData(push: Gated): void {
    if (this.current.open > 0) {
      this.closed.push(this.current);
      this.current = { open: 0, lane: SEVERAL_LANES, pushes: [] };
    }
    push.addCondition();
    this.closed.at(-1)?.pushes.push(push);
  }
}
