/** A fake primary on a real store. The test decides when its log commits. */
import { ValueCompressor } from '../../../../src/core/compression/value-compressor.js';
import type { Pressure } from '../../../../src/core/replication/memory/pressure.js';
import { type Note, Notes } from '../../../../src/core/replication/notes.js';
import type { PrimaryPartition } from '../../../../src/core/replication/replica.js';
import { CompletionTable } from '../../../../src/core/store/completions/completion-table.js';
import { seedOfCluster, SipKeyHash } from '../../../../src/core/store/index/key-hash.js';
import type { LocationCommands } from '../../../../src/core/store/segments/location-commands.js';
import type { PartitionStore } from '../../../../src/core/store/segments/partition-store.js';
import { SegmentStore } from '../../../../src/core/store/segments/segment-store.js';

export class FakePartition implements PrimaryPartition {
  isDiskFull = false;
  readonly requestFlush = (): void => undefined;
  readonly isActing = false;
  readonly delaysResync = false;
  readonly notes = new Notes();
  readonly observe = (): void => undefined;
  readonly delaysLargeWrite = (): boolean => false;
  readonly setFenced = (): void => undefined;
  readonly store: SegmentStore;
  readonly hasTakenOver = true;
  readonly resume = (): void => undefined;
  readonly setMaintenancePaused = (): void => undefined;
  changeCount = 0;
  loggedChangeCount = 0;
  restarts = 0;
  isInterrupted = false;
  serving = true;
  isSoleMember = false;
  isFull = false;
  /** The store has no memory limit unless a test sets one. */
  readonly memory = {
    mayClean: true,
    mayEvictEarly: false,
    mayEvictAhead: false,
    allowanceBytes: Infinity,
    pressure: 'none' as Pressure,
    isSlackLent: false,
    addressSpace: { isShort: false, pressure: 'none' as Pressure, onReclaim: (): void => undefined },
    isReleasing: false,
    releasingBytes: 0,
    deniedBytes: 0,
    consumerReserveBytes: 0,
    isMemberShort: false,
    hasHeadroom: true,
    isReclaimRequested: false,
    claimDeadBytes: () => 0,
    hasDeferredBytes: false,
    keepsBacklog: false,
    mayGetReclaimRequest: false,
    onHelped: (): void => undefined,
    heardAtMs: -Infinity,
    asked: [] as number[],
    isKnownSince: (sinceMs: number): boolean => this.memory.heardAtMs >= sinceMs,
    areNeedsKnownSince: (sinceMs: number): boolean => this.memory.isKnownSince(sinceMs),
    maybeReturnGrants: (): boolean => false,
    onRulesChanged: (): void => undefined,
    ask: (bytes: number): boolean => this.memory.asked.push(bytes) > 0,
  };
  lastIndex = 0;
  commitIndex = 0;
  private readonly uncommitted = new Map<number, number>();
  private touched: number[] = [];
  private flushedAt = 0;

  constructor(compressor = new ValueCompressor()) {
    this.store = new SegmentStore({
      compressor,
      cleansWhenIdle: true,
      hash: new SipKeyHash(seedOfCluster('0'.repeat(32))),
      intercept: (partition) => this.watch(partition),
    });
    this.store.partition.formats.adoptPrimaryFormats();
  }

  get durableIndex(): number {
    return this.commitIndex;
  }

  readonly versions = this;
  readonly completions = new CompletionTable();
  readonly recorded: PrimaryPartition['recorded'] = (_id, _key, write) => write();
  readonly logCompletions = (changes: Uint8Array): void => this.completions.apply(changes);

  change<Result>(work: () => Result): { readonly result: Result; readonly index: number } {
    if (!this.serving) throw new Error('changed while it does not serve');
    this.changeCount++;
    const result = work();
    if (this.touched.length === 0) return { result, index: 0 };
    this.lastIndex++;
    for (const tag of this.touched.splice(0)) this.uncommitted.set(tag, this.lastIndex);
    if (this.isSoleMember) this.commitIndex = this.lastIndex;
    return { result, index: this.lastIndex };
  }

  readonly discards = { isPending: false, awaited: [], step: (): boolean => false };

  removeAllKeys(): { readonly removed: number; readonly index: number } {
    this.flushedAt = ++this.lastIndex;
    return { removed: this.store.flush(this.lastIndex), index: this.lastIndex };
  }

  logTime(): void {
    this.lastIndex++;
  }

  versionAt(index: number): number {
    return index;
  }

  skipVersions(count: number): number {
    this.lastIndex += count;
    return this.nextVersion();
  }

  nextVersion(): number {
    return this.lastIndex + 1;
  }

  setNote(name: string, note: Note | undefined): void {
    this.notes.apply([name, note]);
    this.touched.push(0);
  }

  lastChangeOf(tag: number): number {
    return Math.max(this.flushedAt, this.uncommitted.get(tag) ?? 0);
  }

  /** Each change has an entry of its own. */
  isInOpenEntry(): boolean {
    return false;
  }

  uncommittedIndexOf(tag: number): number {
    const index = this.lastChangeOf(tag);
    return index > this.commitIndex ? index : 0;
  }

  private watch(partition: PartitionStore): LocationCommands {
    return {
      atomically: (_, work) => work(),
      open: (segment, head) => partition.open(segment, head),
      put: (to, tag, supersedes) => {
        this.touched.push(tag);
        partition.put(to, tag, supersedes);
      },
      move: (to, from, tag, sizeBytes) => {
        this.touched.push(tag);
        partition.move(to, from, tag, sizeBytes);
      },
      plug: (plug) => partition.plug(plug),
      drop: (segment) => partition.drop(segment),
      setDue: (number, dueMs) => partition.setDue(number, dueMs),
      override: (location, expiresAtMs, tag) => {
        this.touched.push(tag);
        partition.override(location, expiresAtMs);
      },
      remove: (records) => {
        for (let i = 0; i < records.count; i++) this.touched.push(records.tag(i));
        partition.remove(records);
      },
      seal: (segment, stripe) => partition.seal(segment, stripe),
      lose: (segment, records) => partition.lose(segment, records),
      release: (segment) => partition.release(segment),
    };
  }
}
