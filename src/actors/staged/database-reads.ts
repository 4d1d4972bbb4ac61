/** Locks and reads whole databases for one attempt of a staged program (docs/internals/whole-keyspace.md). */
import { assert } from '../../base/assert.js';
import { ByteReader } from '../../base/byte-reader.js';
import { ByteWriter } from '../../base/byte-writer.js';
import { EMPTY_BYTES, toLatin1 } from '../../base/bytes.js';
import { DcacheError } from '../../base/errors.js';
import { literalPrefix, matchesGlob } from '../../base/glob.js';
import { LargeMap } from '../../base/large-map.js';
import { LIMITS } from '../../base/limits.js';
import { forEachPaced, ITEMS_PER_SLICE, type Paced } from '../../base/paced.js';
import { ALL_SLOTS, type SlotRange } from '../../base/slots.js';
import { partitionsOf } from '../../core/cluster/map/slot-table.js';
import { mayUseKey } from '../../core/cluster/users/users.js';
import type {
  DatabasePart,
  LockedDatabases,
  NamesQuery,
  NumberedPage,
  PageQuery,
} from '../../core/store/overlay/locked-databases.js';
import type { ScanReply, ScanRequest } from '../../core/store/scan/scan-page.js';
import { keyIn, nameOf, slotsOfDatabase } from '../../protocol/databases.js';
import { numberedScan, randomNumber } from '../../service/numbered-scan.js';
import type { KeySource } from './key-source.js';

/** Writers wait while the keys are listed, so several partitions are scanned at a time. */
const PARALLEL_SCANS = 8;
/** The objects that hold an entry of a page. */
const ENTRY_BYTES = 200;

export interface DatabaseReadsDeps {
  readonly source: KeySource;
  /** Is called with the size of each answer that is kept. It may throw. */
  readonly onReceived: (bytes: number) => void;
  readonly onUnanswered: () => void;
  /** Returns whether the key, in Latin-1, has been locked and found missing. */
  readonly isMissing: (name: string) => boolean;
  /** Rises with each such key. */
  readonly missingCount: () => number;
}

/** The answers to one kind of query, by a name of the query. Undefined stands for one that is being fetched. */
type Answers<Answer> = Map<string, Answer | undefined>;

export class DatabaseReads implements LockedDatabases {
  readonly onUnanswered: () => void;
  private readonly deps: DatabaseReadsDeps;
  private readonly locks: Answers<true> = new Map();
  private readonly knownCounts: Answers<readonly number[]> = new Map();
  /** Each list of keys is packed into blocks, because millions of small objects would block the node. */
  private readonly lists: Answers<readonly Uint8Array[]> = new Map();
  private readonly pages: Answers<NumberedPage> = new Map();
  private toFetch: (() => Promise<void>)[] = [];
  private keptBytes = 0;
  /** The listed keys that have expired or been evicted before they were locked, in Latin-1. Later runs do not see them. */
  private readonly gone = new LargeMap<true>();
  /** The value of `missingCount` up to which no other listed key is missing, once there is a list. */
  private checkedCount: number | undefined;

  constructor(deps: DatabaseReadsDeps) {
    this.deps = deps;
    this.onUnanswered = deps.onUnanswered;
  }

  get hasMisses(): boolean {
    return this.toFetch.length > 0;
  }

  /** Fetches in the order of the queries, so that each database is locked before it is read. */
  async fetch(): Promise<void> {
    for (const fetch of this.toFetch.splice(0)) await fetch();
  }

  /** Returns whether the last run may have listed a key and then found it missing, which makes it invalid (I190 d). */
  *hasLostKeys(): Paced<boolean> {
    const { isMissing, missingCount } = this.deps;
    if ((this.checkedCount ?? missingCount()) === missingCount()) return false;
    this.checkedCount = missingCount();
    const { size } = this.gone;
    const check = (key: Uint8Array): unknown => isMissing(toLatin1(key)) && this.gone.set(toLatin1(key), true);
    for (const blocks of this.lists.values()) yield* forEachPaced(this.keysIn(blocks ?? []), check);
    for (const page of this.pages.values()) yield* forEachPaced(page?.entries ?? [], ({ key }) => check(key));
    return this.gone.size > size;
  }

  lock(part: DatabasePart): void {
    this.answer(this.locks, nameOfPart(part), () => this.deps.source.lockDatabase(part).then(() => true));
  }

  counts(part: DatabasePart): readonly number[] | undefined {
    this.lock(part);
    return this.answer(this.knownCounts, nameOfPart(part), async () => {
      const reply = await this.deps.source.read({ type: 'count', within: this.rangesOf(part) });
      assert(reply.type === 'count', 'a reply has the type of its request');
      return [reply.keys, ...(reply.otherDbKeys ?? [])];
    });
  }

  keys(query: NamesQuery): Iterable<Uint8Array> | undefined {
    this.lock(query);
    const name = `${nameOfPart(query)} ${query.invalidates === true} ${toLatin1(query.pattern)}`;
    const blocks = this.answer(this.lists, name, () => this.listAll(query));
    return blocks && this.keysIn(blocks);
  }

  page({ database, within, from, prefix, ...bounds }: PageQuery): NumberedPage | undefined {
    const part = { database, within };
    this.lock(part);
    const name = `${nameOfPart(part)} ${from} ${bounds.limit} ${bounds.maxVisits} ${toLatin1(prefix)}`;
    const found = this.answer(this.pages, name, async () => {
      const request = { ...scanOf(database, prefix), withHashes: true as const, ...bounds, ...(within && { within }) };
      const page = await numberedScan(from, this.deps.source.slots, request, (each) => this.scan(each));
      this.keep(page.entries.reduce((sum, { key }) => sum + key.length + ENTRY_BYTES, ENTRY_BYTES));
      return page;
    });
    return found && { ...found, entries: found.entries.filter(({ key }) => !this.isGone(key)) };
  }

  randomCursor({ database, within }: DatabasePart, random: () => number): number | undefined {
    return randomNumber(this.deps.source.slots, slotsOfDatabase(database, within), random);
  }

  private answer<Answer>(answers: Answers<Answer>, name: string, fetch: () => Promise<Answer>): Answer | undefined {
    if (answers.has(name)) return answers.get(name);
    answers.set(name, undefined);
    this.toFetch.push(async () => void answers.set(name, await fetch()));
    return undefined;
  }

  private *keysIn(blocks: readonly Uint8Array[]): Generator<Uint8Array, void> {
    for (const block of blocks) {
      for (const reader = new ByteReader(block); reader.remaining > 0;) {
        const key = reader.lengthAndBytes();
        if (!this.isGone(key)) yield key;
      }
    }
  }

  private isGone(key: Uint8Array): boolean {
    return this.gone.size > 0 && this.gone.has(toLatin1(key));
  }

  private rangesOf({ database, within }: DatabasePart): readonly SlotRange[] {
    const { slots } = this.deps.source;
    return slots === undefined ? [ALL_SLOTS] : partitionsOf(slots, slotsOfDatabase(database, within));
  }

  private async listAll(query: NamesQuery): Promise<readonly Uint8Array[]> {
    const ranges = this.rangesOf(query);
    const blocks: Uint8Array[][] = [];
    let next = 0;
    const listRanges = async (): Promise<void> => {
      for (let at = next++; at < ranges.length; at = next++) blocks[at] = await this.list(query, ranges[at]!);
    };
    await Promise.all(Array.from({ length: PARALLEL_SCANS }, listRanges));
    return blocks.flat();
  }

  private async list(
    { database, pattern, prefixes = [], invalidates }: NamesQuery,
    range: SlotRange,
  ): Promise<Uint8Array[]> {
    const request = { ...scanOf(database, literalPrefix(pattern)), within: [range] };
    const blocks: Uint8Array[] = [];
    let cursor: Uint8Array = EMPTY_BYTES;
    do {
      const page = await this.scan({ ...request, cursor, ...(invalidates === true && { invalidates }) });
      const block = new ByteWriter();
      for (const { key } of page.entries)
        if (matchesGlob(pattern, nameOf(key)) && mayUseKey({ prefixes }, nameOf(key))) block.lengthAndBytes(key);
      if (block.length > 0) blocks.push(block.written().slice());
      this.keep(block.length);
      cursor = page.cursor;
    } while (cursor.length > 0);
    return blocks;
  }

  private async scan(request: ScanRequest): Promise<ScanReply> {
    this.checkedCount ??= this.deps.missingCount();
    await this.deps.source.pause();
    const reply = await this.deps.source.read(request);
    if (reply.type === 'rejected') throw new DcacheError(reply.code, reply.message);
    assert(reply.type === 'scan', 'a reply has the type of its request');
    return reply;
  }

  private keep(bytes: number): void {
    const max = LIMITS.maxAtomicBytes;
    if ((this.keptBytes += bytes) > max)
      throw new DcacheError(
        'VALUE_TOO_LARGE',
        `the key names exceed ${max} bytes; nothing was changed: use SCAN, outside scripts and transactions`,
      );
    this.deps.onReceived(bytes);
  }
}

function nameOfPart({ database, within }: DatabasePart): string {
  return `${database} ${within?.map(({ first, last }) => `${first}-${last}`).join() ?? 'all'}`;
}

function scanOf(database: number, prefix: Uint8Array): Omit<ScanRequest, 'cursor'> {
  return { type: 'scan', prefix: keyIn(database, prefix), limit: ITEMS_PER_SLICE, withValues: false };
}
