/**
 * Throws exceptions at random points of an ecc mode node (docs/internals/containment.md). A point is the start or the end
 * of a method of bug-sites.ts, while a partition handles a request, a message or a job.
 */
import { ErrorBoundary } from '../../../src/actors/ecc/partition/error-boundary.js';
import { FastPath } from '../../../src/actors/ecc/partition/fast-path.js';
import { GroupReplica } from '../../../src/core/replication/group-replica.js';
import type { Primary } from '../../../src/core/replication/primary.js';
import { PlantedBug } from '../../support/planted-bug.js';
import type { World } from '../world.js';
import { BUG_SITES } from './bug-sites.js';
import { eccOf } from './ecc-mode.js';
import type { EccProcess } from './ecc-process.js';
import { isInspecting } from './inspection.js';

const BOUNDARIES: readonly (readonly [{ readonly prototype: object }, string])[] = [
  [ErrorBoundary, 'serve'],
  [ErrorBoundary, 'run'],
  [FastPath, 'tryRead'],
  [GroupReplica, 'take'],
];
const POLL_MS = 20;

export interface BugPoint {
  /** Like `SegmentStore.set begins`. */
  readonly name: string;
  readonly args: readonly unknown[];
}

export type Bug = (point: BugPoint) => boolean;

type Method = (this: object, ...args: unknown[]) => unknown;

/** Restores the classes. Runs follow each other, so there is one set of bugs at most. */
let restores: (() => void)[] = [];

export function removePlantedBugs(): void {
  for (const restore of restores.toReversed()) restore();
  restores = [];
}

function wrap(prototype: object, name: string, wrapped: (method: Method) => Method): void {
  const method = Reflect.get(prototype, name) as Method;
  Reflect.set(prototype, name, wrapped(method));
  restores.push(() => Reflect.set(prototype, name, method));
}

export class PlantedBugs {
  /** A node throws wherever one of these returns true, unless that could exceed the fault tolerance. */
  readonly planted = new Set<Bug>();
  /** Whether it throws even then. */
  ignoresTolerance = false;
  thrown = 0;
  private readonly world: World;
  /** The object through which the current work has entered. It is undefined once that work has been interrupted. */
  private entry: object | undefined;

  constructor(world: World) {
    removePlantedBugs();
    this.world = world;
    const { enter, onPoint } = this;
    for (const site of BUG_SITES) {
      for (const [name, { value }] of Object.entries(Object.getOwnPropertyDescriptors(site.prototype))) {
        if (name === 'constructor' || typeof value !== 'function') continue;
        const [begins, ends] = [`${site.name}.${name} begins`, `${site.name}.${name} ends`];
        wrap(
          site.prototype,
          name,
          (method) =>
            function (...args) {
              onPoint(begins, args);
              const result = method.apply(this, args);
              onPoint(ends, args);
              return result;
            },
        );
      }
    }
    for (const [{ prototype }, name] of BOUNDARIES)
      wrap(
        prototype,
        name,
        (method) =>
          function (...args) {
            return enter(this, () => method.apply(this, args));
          },
      );
  }

  /** Plants a bug that goes away once it has been thrown. */
  plantOnce(bug: Bug): Bug {
    const once: Bug = (point) => bug(point);
    this.planted.add(once);
    this.once.add(once);
    return once;
  }

  private readonly once = new WeakSet<Bug>();

  private readonly enter = (entry: object, work: () => unknown): unknown => {
    const outer = this.entry;
    const { thrown } = this;
    this.entry = entry;
    try {
      return work();
    } finally {
      this.entry = thrown === this.thrown ? outer : undefined;
    }
  };

  private readonly onPoint = (name: string, args: readonly unknown[]): void => {
    const { entry } = this;
    if (entry === undefined || this.planted.size === 0 || isInspecting()) return;
    // The code below calls instrumented methods too.
    this.entry = undefined;
    const bug = [...this.planted].find((each) => each({ name, args }));
    const proc = bug && this.victimOf(entry);
    if (bug === undefined || proc === undefined) return void (this.entry = entry);
    if (this.once.has(bug)) this.planted.delete(bug);
    this.thrown++;
    this.world.trace.record(this.world.time.nowMs, proc.host, 'throws', name);
    this.world.reach.count('exceptions planted');
    this.markWhileSuspect(proc);
    throw new PlantedBug();
  };

  /** Returns the process that runs the work, if it may throw now. */
  private victimOf(entry: object): EccProcess | undefined {
    const { incarnations, oracle } = eccOf(this.world);
    const primary = entry instanceof GroupReplica ? undefined : primaryOf(entry);
    const proc = incarnations.find(({ replicas }) =>
      [...replicas.values()].some((each) => (primary ? each.primary(primary.position) === primary : each === entry)),
    );
    const node = this.world.nodes.find(({ host }) => host === proc?.host);
    if (node?.proc === undefined) return undefined;
    return this.ignoresTolerance || (primary && canRestart(primary)) || oracle.mayLose([node]) ? proc : undefined;
  }

  /** The other faults must allow for a copy that is about to leave its group. */
  private markWhileSuspect(proc: EccProcess): void {
    const ecc = eccOf(this.world);
    const unmark = ecc.oracle.markCorrupt(proc, true);
    const check = (isFirst: boolean): void => {
      const replicas = ecc.incarnations.includes(proc) ? [...proc.replicas.values()] : [];
      const isSuspect = replicas.some(({ suspectPositions }) => suspectPositions.length > 0);
      if (isSuspect && isFirst) this.world.reach.count('copies made suspect');
      if (isSuspect) this.world.time.after(POLL_MS, () => check(false));
      else unmark();
    };
    this.world.time.after(0, () => check(true));
  }
}

function primaryOf(entry: object): Primary {
  return (entry as { readonly deps: { readonly primary: Primary } }).deps.primary;
}

/** Returns whether an exception now would leave its copy intact (I164). */
function canRestart(primary: Primary): boolean {
  type Recorder = { isTorn: boolean; lengthBefore: number; writer: { length: number }; store: { unplaced?: number } };
  const { isTorn, newest } = primary as unknown as { isTorn: boolean; newest?: { recorder: Recorder } };
  if (isTorn || newest === undefined) return false;
  const { recorder } = newest;
  return !recorder.isTorn && recorder.lengthBefore <= recorder.writer.length && recorder.store.unplaced !== undefined;
}
