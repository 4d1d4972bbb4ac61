/** Plants exceptions in the path on which the nodes of raft mode apply entries (docs/internals/containment.md, I166). */
import { toLatin1 } from '../../src/base/bytes.js';
import { suspectStoresIn, voidWritesIn } from '../../src/core/cluster/containment/void-writes.js';
import type { LoggedWrite } from '../../src/core/store/log/logged-writes.js';
import type { WriteReply } from '../../src/protocol/replies.js';
import { SegmentKvStore } from '../../src/core/store/segment-kv-store.js';
import type { SegmentStore } from '../../src/core/store/segments/segment-store.js';
import { PlantedBug } from '../support/planted-bug.js';
import { RaftSimPlane } from './raft-mode.js';
import type { SimProcess } from './sim-process.js';
import type { World } from './world.js';

/** A moment at which a method of the store has returned, and so has made its changes. */
export interface ApplyPoint {
  readonly host: string;
  readonly index: number;
  /** It is undefined while the time advances. */
  readonly write: LoggedWrite | undefined;
  /** The key that the write has looked up last, or an empty string. */
  readonly key: string;
  readonly isMaintaining: boolean;
  /** The number of earlier points of this write, or Infinity at its end. */
  readonly number: number;
}

export type ApplyBug = (point: ApplyPoint) => boolean;

export class ApplyBugs {
  /** A node throws wherever one of these returns true. */
  readonly planted = new Set<ApplyBug>();
  thrown = 0;
  private readonly world: World;
  private readonly instrumented = new WeakSet<SegmentStore>();

  /** It covers the processes that run, and all later ones. */
  constructor(world: World) {
    this.world = world;
    for (const { proc } of world.nodes) if (proc !== undefined) this.attach(proc);
    world.processListeners.push((proc) => this.attach(proc));
  }

  /** The latest verdicts, as the leader knows them. */
  get verdicts(): ReturnType<typeof voidWritesIn> {
    return voidWritesIn(this.world.leader()?.proc?.view?.registry?.entries ?? []);
  }

  /** The nodes that the leader's registry lists as suspect. */
  get suspects(): readonly string[] {
    const view = this.world.leader()?.proc?.view;
    return suspectStoresIn(view?.registry?.entries ?? [], view?.members ?? []).map(({ nodeId }) => nodeId);
  }

  plantOnce(bug: ApplyBug): void {
    const once: ApplyBug = (point) => bug(point) && this.planted.delete(once);
    this.planted.add(once);
  }

  /** Makes every node throw in each later write of the key, after that many points or else at its end. */
  poison(key: string, points = 2): ApplyBug {
    const { commitIndex } = this.world.invariants;
    const bug: ApplyBug = (point) =>
      point.index > commitIndex && point.key === key && !point.isMaintaining && point.number >= points;
    this.planted.add(bug);
    return bug;
  }

  private attach({ plane, host }: SimProcess): void {
    if (!(plane instanceof RaftSimPlane)) return;
    const { stateMachine } = plane;
    const { store } = stateMachine;
    if (!(store instanceof SegmentKvStore)) return;
    let step: { readonly write: LoggedWrite | undefined; readonly keyBefore: Uint8Array; points: number } | undefined;
    const onPoint = (isEnd = false): void => {
      if (step === undefined || this.planted.size === 0) return;
      const { lastKey, isMaintaining } = store;
      const key = lastKey === step.keyBefore ? '' : toLatin1(lastKey);
      const number = isEnd ? Infinity : step.points++;
      const point = { host, index: stateMachine.appliedIndex + 1, write: step.write, key, isMaintaining, number };
      if (![...this.planted].some((bug) => bug(point))) return;
      // The store's handlers of the exception run unhindered.
      step = undefined;
      this.thrown++;
      throw new PlantedBug();
    };
    const within = <Result>(write: LoggedWrite | undefined, work: () => Result): Result => {
      // A restore flushes the store outside any entry.
      if (step !== undefined || plane.isRestoring) return work();
      this.instrument(store.segmentStore, onPoint);
      step = { write, keyBefore: store.lastKey, points: 0 };
      try {
        const result = work();
        onPoint(true);
        return result;
      } finally {
        step = undefined;
      }
    };
    const [apply, advanceTime] = [store.apply.bind(store), store.advanceTime.bind(store)];
    Object.assign(store, {
      apply: (write: LoggedWrite): WriteReply | undefined => within(write, () => apply(write)),
      advanceTime: (timeMs: number): void => within(undefined, () => advanceTime(timeMs)),
    });
  }

  private instrument(store: SegmentStore, onPoint: () => void): void {
    if (this.instrumented.has(store)) return;
    this.instrumented.add(store);
    const { values, hashes, placement, allocator, expirer, cleaner } = store;
    for (const part of [values, hashes, placement, allocator, expirer, cleaner]) {
      for (const [name, { value }] of Object.entries(Object.getOwnPropertyDescriptors(Object.getPrototypeOf(part)))) {
        if (name === 'constructor' || typeof value !== 'function') continue;
        const method = (...all: unknown[]): unknown => {
          const result: unknown = Reflect.apply(value as () => unknown, part, all);
          onPoint();
          return result;
        };
        Object.assign(part, { [name]: method });
      }
    }
  }
}
