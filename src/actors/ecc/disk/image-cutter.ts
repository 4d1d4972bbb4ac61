/**
 * Writes the images of a running node, one at a time and oldest first (docs/internals/persistence.md, I31 and I32).
 *
 * An image contains only committed state, and replaces its predecessor once all members have flushed that far, so no
 * disk is ever ahead of the log on another.
 */
import { detach, rethrow } from '../../../base/scheduling/detach.js';
import { AsyncJob } from '../../../base/scheduling/jobs.js';
import { cutImage, isIncomplete } from '../../../core/replication/codecs/image-writer.js';
import type { ImageHead, LiveHoldings } from '../../../core/replication/group-image.js';
import type { CheckpointsDeps } from './disk-deps.js';
import type { DiskWatch } from './disk-watch.js';
import type { JournalRoom } from './journal-room.js';
import type { Journal } from './journal.js';
import type { NextImage, PersistedGroup } from './persisted-group.js';

/** Primaries that have not quiesced within this time resume, and are not paused again for the same duration. */
const MAX_QUIESCE_MS = 500;

export interface ImageCutterDeps extends CheckpointsDeps {
  readonly space: Pick<JournalRoom, 'isDue'>;
  readonly watch: Pick<DiskWatch, 'onFailure'>;
  /** Called when the next image may begin. */
  onWriteEnded(): void;
  /** Called when an image has replaced its predecessor. */
  onCommitted(group: number, journal: Journal): void;
}

export class ImageCutter {
  private readonly deps: ImageCutterDeps;
  private cuts = 0;
  /** Set while an image is being written. */
  private job: AsyncJob | undefined;
  /** No attempt is made before this time. */
  private retryAtMs = -Infinity;

  constructor(deps: ImageCutterDeps) {
    this.deps = deps;
  }

  /** The written part of the image in progress. */
  get writtenBytes(): number {
    return this.job?.progress?.done ?? 0;
  }

  /** Whether the pause after a failure has ended. */
  get mayRetry(): boolean {
    return this.deps.scheduler.nowMs() >= this.retryAtMs;
  }

  endPause(): void {
    this.retryAtMs = -Infinity;
  }

  stop(): void {
    this.job?.end();
  }

  /** Starts the image that is most due, unless one is being written. */
  maybeCut(journal: Journal, groups: readonly PersistedGroup[]): void {
    const { deps } = this;
    const nowMs = deps.scheduler.nowMs();
    if (this.job !== undefined || !this.mayRetry) return;
    const rank = (group: PersistedGroup): number => (needsQuiesce(group) ? -1 : (group.firstFile ?? 0));
    for (const group of groups.toSorted((a, b) => rank(a) - rank(b))) {
      const { head } = group;
      if (group.next !== undefined || head === undefined || nowMs < group.exemptUntilMs) continue;
      const isDue = deps.space.isDue(journal, group);
      const holdings = isDue || group.isIncomplete ? deps.replica(group.id)?.liveHoldings() : undefined;
      const isUseful = holdings !== undefined && (isDue || holdings === 'changing' || !isIncomplete(holdings));
      if (isUseful && holdings === 'changing' && nowMs - (group.quiescingSinceMs ??= nowMs) < MAX_QUIESCE_MS) return;
      if (needsQuiesce(group)) {
        group.quiescingSinceMs = undefined;
        group.exemptUntilMs = nowMs + (isDue ? MAX_QUIESCE_MS : deps.rules.retryMs);
        deps.onProgress(group.id);
      }
      if (isUseful && holdings !== 'changing') return this.cut(journal, group, head, holdings);
    }
  }

  private cut(journal: Journal, group: PersistedGroup, head: ImageHead, holdings: LiveHoldings): void {
    const { deps } = this;
    const { id } = group;
    const name = { incarnation: deps.self.incarnation, serial: ++this.cuts };
    const indexes = holdings.partitions.flatMap(({ position, appliedIndex: index }) => {
      const log = deps.replica(id)?.state(position)?.log;
      if (log !== undefined && log.journal === undefined) group.attach(position, log);
      return log === undefined ? [] : [{ log, index }];
    });
    const cut = cutImage({ ...head, ...deps.enrollment(), history: deps.historyOf(id) }, name, holdings);
    const { file } = journal;
    const recorded = journal.markBase({ type: 'cut', group: id, name }, id, group.m);
    const next: NextImage = { cut, file, recorded, indexes, bytes: deps.bytesOf(id), state: 'writing' };
    group.next = next;
    const job = (this.job = new AsyncJob('checkpoint', deps.scheduler));
    job.progress = { done: 0, total: next.bytes };
    const onWritten = (): void => {
      next.state = 'written';
    };
    detach(
      deps.disk
        .writeImage(
          id,
          takeWhile(cut.pieces, () => group.next === next),
          (bytes) => job.turn(bytes),
        )
        .then(onWritten, (error: unknown) => this.onFailed(group, next, error)),
      rethrow,
      () => {
        cut.end();
        job.end();
        this.job = undefined;
        deps.onWriteEnded();
      },
    );
  }

  /** Lets a written image replace its predecessor, once all members have flushed that far. */
  maybeCommit(journal: Journal, group: PersistedGroup, next: NextImage): void {
    const { deps } = this;
    // A primary sends its durable index only to members that have reported a journal.
    if (next.indexes.some(({ log, index }) => log.durableIndex < index)) return deps.onProgress(group.id);
    if (journal.flushed < next.recorded) return;
    next.state = 'naming';
    // After a failure the file may be either image, so the slots of both are kept.
    const onNamed = deps.cache.slots.replaceImage(group.id, next.cut.slots);
    detach(
      deps.disk.nameImage(group.id).then(
        () => {
          onNamed();
          if (group.next !== next) return;
          group.onImageCommitted(next);
          deps.onCommitted(group.id, journal);
        },
        (error: unknown) => this.onFailed(group, next, error),
      ),
      rethrow,
    );
  }

  private onFailed(group: PersistedGroup, next: NextImage, error: unknown): void {
    if (group.next !== next) return;
    group.dropNext();
    this.deps.watch.onFailure(error);
    this.retryAtMs = this.deps.scheduler.nowMs() + this.deps.rules.retryMs;
  }

  remove(group: number): void {
    const onRemoved = this.deps.cache.slots.replaceImage(group, []);
    detach(this.deps.disk.removeImage(group), (error: unknown) => this.deps.watch.onFailure(error), onRemoved);
  }
}

function* takeWhile(pieces: Iterable<Uint8Array>, holds: () => boolean): Generator<Uint8Array, void> {
  for (const piece of pieces) {
    yield piece;
    if (!holds()) return;
  }
}

export function needsQuiesce(group: PersistedGroup): boolean {
  return group.quiescingSinceMs !== undefined;
}
