/**
 * The control thread's view of the Raft log in ecc mode: an in-memory copy, whose writes another thread makes durable
 * in order. The control thread renews leases, so it must never block on a disk (docs/internals/persistence.md, I38). In
 * this mode the log holds only cluster metadata and is small.
 */
import { assert } from '../../base/assert.js';
import { EMPTY_BYTES } from '../../base/bytes.js';
import { entryBytes } from './entry-size.js';
import {
  assertSameIdentity,
  extentAfter,
  extentCompacted,
  extentWithSnapshot,
  isFresh,
  type LogExtent,
} from './log-rules.js';
import type { LogBatch, LogIdentity, RaftLog } from './log-store.js';
import type { LogContents, LogWrite } from './log-writes.js';
import type { ConfState, Entry, HardState, LogGap, Snapshot } from './types.js';

/** Makes writes durable in the order of the calls. It calls `onDurable` later, and never after a failure. */
export type LogSink = (write: LogWrite, onDurable: () => void) => void;

export class WriteBehindLog implements RaftLog {
  readonly location: string;
  private readonly sink: LogSink;
  private extent: LogExtent;
  private stored: LogIdentity | undefined;
  /** The entries, starting with the one after the base. */
  private readonly list: Entry[];
  /** For each write that is not durable yet, oldest first: the tasks that wait for it. */
  private readonly pending: (() => void)[][] = [];

  constructor({ location, identity, extent, entries }: LogContents, sink: LogSink) {
    this.location = location;
    this.sink = sink;
    this.extent = extent;
    this.stored = identity;
    this.list = [...entries];
  }

  deferUntilDurable(task: () => void): boolean {
    return this.pending.at(-1)?.push(task) !== undefined;
  }

  initialState(): { readonly hardState: HardState; readonly confState: ConfState } {
    return { hardState: this.extent.hardState, confState: this.extent.snapshot.metadata.confState };
  }

  firstIndex(): number {
    return this.extent.base.index + 1;
  }

  lastIndex(): number {
    return this.extent.last.index;
  }

  term(index: number): number | LogGap {
    const { base } = this.extent;
    if (index < base.index) return 'compacted';
    return index === base.index ? base.term : (this.entryAt(index)?.term ?? 'unavailable');
  }

  entries(low: number, high: number, maxBytes: number): readonly Entry[] | LogGap {
    if (low < this.firstIndex()) return 'compacted';
    if (high > this.lastIndex() + 1) return 'unavailable';
    const found: Entry[] = [];
    let bytes = 0;
    for (
      let entry = this.entryAt(low);
      entry !== undefined && entry.index < high;
      entry = this.entryAt(entry.index + 1)
    ) {
      bytes += entryBytes(entry);
      if (bytes > maxBytes && found.length > 0) break;
      found.push(entry);
    }
    return found;
  }

  snapshot(): Snapshot {
    return this.extent.snapshot;
  }

  identity(): LogIdentity | undefined {
    return this.stored;
  }

  setIdentity(identity: LogIdentity): void {
    assertSameIdentity(this.stored, identity);
    this.stored = identity;
    this.write({ type: 'setIdentity', identity });
  }

  raiseVersion(clusterVersion: number): void {
    this.write({ type: 'raiseVersion', clusterVersion });
  }

  bootstrap(confState: ConfState): void {
    assert(isFresh(this.extent, this.stored), 'only an empty log is bootstrapped');
    this.extent = { ...this.extent, snapshot: { metadata: { index: 0, term: 0, confState }, data: EMPTY_BYTES } };
    this.write({ type: 'bootstrap', confState });
  }

  append({ hardState, entries, snapshot }: LogBatch): void {
    if (hardState === undefined && entries.length === 0 && snapshot === undefined) return;
    const batch = { hardState, entries, snapshot };
    this.extent = extentAfter(this.extent, batch);
    const [first] = entries;
    if (snapshot !== undefined) this.list.length = 0;
    else if (first !== undefined) this.list.length = first.index - this.firstIndex();
    for (const entry of entries) this.list.push(entry);
    this.write({ type: 'append', batch });
  }

  commitDurably(commit: number): void {
    const { hardState } = this.extent;
    const raised = { ...hardState, commit: Math.max(commit, hardState.commit) };
    this.extent = extentAfter(this.extent, { hardState: raised, entries: [], snapshot: undefined });
    this.write({ type: 'commitDurably', commit });
  }

  recordSnapshot(snapshot: Snapshot): void {
    this.extent = extentWithSnapshot(this.extent, snapshot, (index) => this.termIfStored(index));
    this.write({ type: 'recordSnapshot', snapshot });
  }

  compact(throughIndex: number): void {
    const before = this.extent;
    this.extent = extentCompacted(before, throughIndex, (index) => this.termIfStored(index));
    this.list.splice(0, this.extent.base.index - before.base.index);
    this.write({ type: 'compact', throughIndex });
  }

  private entryAt(index: number): Entry | undefined {
    return this.list[index - this.firstIndex()];
  }

  private termIfStored(index: number): number | undefined {
    const term = this.term(index);
    return typeof term === 'number' ? term : undefined;
  }

  private write(write: LogWrite): void {
    this.pending.push([]);
    this.sink(write, () => {
      for (const task of this.pending.shift() ?? []) task();
    });
  }
}
