/**
 * Tracks the progress and rate of the learners that this node sends to, for its reports. It is given the state of the
 * streams every few milliseconds. A finished transfer is still reported while the same incarnation is a learner in
 * another group, so that the sum over a node's groups only grows.
 *
 * It is pure: time is an argument.
 */
import {
  type ClusterMap,
  type GroupMember,
  groupOf,
  type PartitionName,
  sameMember,
} from '../cluster/map/cluster-map.js';

/** The bytes of one partition's sealed segments for one learner; kept <= done <= total. */
export interface TransferProgress extends PartitionName, GroupMember {
  /** The bytes of all segments that were sealed when the stream began. */
  readonly totalBytes: number;
  /** The bytes of the segments that the learner has so far. */
  readonly doneBytes: number;
  /** The bytes of the segments that the learner already had and was not sent. */
  readonly keptBytes: number;
}

export interface TransferReport extends TransferProgress {
  /** The growth rate of `doneBytes` over about the last two seconds. */
  readonly bytesPerSecond: number;
}

interface TrackedTransfer {
  progress: TransferProgress;
  /** Samples of doneBytes within the last WINDOW_MS, oldest first. */
  points: { readonly atMs: number; readonly doneBytes: number }[];
}

const WINDOW_MS = 2_000;
/** The interval between samples. */
const STEP_MS = 200;

export class TransferWatch {
  private readonly watched = new Map<string, TrackedTransfer>();
  private nowMs = 0;

  observe(streams: readonly TransferProgress[], map: ClusterMap, nowMs: number): void {
    this.nowMs = nowMs;
    const present = new Set(streams.map(nameOf));
    for (const [name, entry] of this.watched) if (!present.has(name)) this.end(name, entry, map);
    for (const progress of streams) this.note(progress, nowMs);
  }

  get reports(): readonly TransferReport[] {
    return [...this.watched.values()].map(({ progress, points }) => ({
      ...progress,
      bytesPerSecond: rateOf(points, progress.doneBytes, this.nowMs),
    }));
  }

  private note(progress: TransferProgress, nowMs: number): void {
    const name = nameOf(progress);
    const known = this.watched.get(name);
    // The progress of a restarted stream counts from its own start.
    const isContinued = known !== undefined && known.progress.doneBytes <= progress.doneBytes;
    const points = (isContinued ? known.points : []).filter(({ atMs }) => nowMs - atMs <= WINDOW_MS);
    const last = points.at(-1);
    if (last === undefined || nowMs - last.atMs >= STEP_MS) points.push({ atMs: nowMs, doneBytes: progress.doneBytes });
    this.watched.set(name, { progress, points });
  }

  private end(name: string, entry: TrackedTransfer, map: ClusterMap): void {
    const { progress } = entry;
    const isInSync = groupOf(map, progress.group)?.inSync.some((member) => sameMember(member, progress)) === true;
    const isStillLearner = map.groups.some(({ joining }) => joining.some((member) => sameMember(member, progress)));
    if (!isInSync || !isStillLearner) this.watched.delete(name);
    else this.watched.set(name, { progress: { ...progress, doneBytes: progress.totalBytes }, points: [] });
  }
}

function nameOf({ group, position, nodeId, incarnation }: TransferProgress): string {
  return `${group} ${position} ${nodeId} ${incarnation}`;
}

function rateOf(points: TrackedTransfer['points'], doneBytes: number, nowMs: number): number {
  const [first] = points;
  if (first === undefined || nowMs <= first.atMs) return 0;
  return Math.round(((doneBytes - first.doneBytes) * 1000) / (nowMs - first.atMs));
}
