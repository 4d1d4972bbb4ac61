/** Provides a store whose records are compressed as in either mode, with a replica that applies the same writes. */
import { expect } from 'vitest';
import { CompressedWrites } from '../../../../src/actors/compression/compressed-writes.js';
import { NULL_METRICS } from '../../../../src/base/metrics.js';
import { dictionaryOf } from '../../../../src/core/compression/value-compressor.js';
import type { Recompression, RecompressionDeps } from '../../../../src/core/store/compression/recompression.js';
import type { DocumentKind } from '../../../../src/protocol/data-types.js';
import { FIRST_TAG, IndexCursor } from '../../../../src/core/store/index/hash-index.js';
import type { LoggedWrite } from '../../../../src/core/store/log/logged-writes.js';
import { decodeWriteBatch, encodeWriteBatch } from '../../../../src/core/store/log/write-batch.js';
import { FORMAT_RULES, formatRulesOf } from '../../../../src/core/store/formats.js';
import type { MemoryRules } from '../../../../src/core/store/reclaim/memory-limiter.js';
import type { WriteReply } from '../../../../src/protocol/replies.js';
import { ALWAYS, type GetRequest, type Lifetime, NO_EXPIRY } from '../../../../src/protocol/requests.js';
import { SegmentKvStore } from '../../../../src/core/store/segment-kv-store.js';
import { type SegmentLayout, STANDARD_LAYOUT } from '../../../../src/core/store/segments/layout.js';
import { RecordView } from '../../../../src/core/store/segments/record.js';
import type { SegmentStore } from '../../../../src/core/store/segments/segment-store.js';
import { newCompressor, openDictionary, recompressionFor } from '../../../support/compression.js';
import type { StoredForm } from '../../../../src/core/store/compression/record-compression.js';
import { pageBytesOf } from '../../../../src/core/store/segments/extents.js';
import { NEWEST_FORMATS } from '../../../support/newest-formats.js';
import { bytes } from '../store-fixture.js';

export const COMMON = '{"cookie":{"originalMaxAge":86400000,"httpOnly":true,"path":"/","sameSite":"lax"},"user":';
/** A test that turns `usesBlocks` off stores what the first release with Zstandard did: large strings in pages. */
const FORMATS_OF_VERSION_10 = formatRulesOf(FORMAT_RULES.indexOf('protectsKeys'));

/** Returns compressible text that differs by seed and position. */
export function textOf(length: number, seed = 0): Uint8Array {
  let text = '';
  for (let i = 0; text.length < length; i++) text += `${COMMON}${seed * 7_919 + i}}`;
  return bytes(text.slice(0, length));
}

export class CompressedStore {
  readonly compressor = newCompressor();
  readonly recompression: Recompression;
  readonly writes: CompressedWrites;
  readonly leader: SegmentKvStore;
  /** It is updated only in raft mode, where compression is not immediate. */
  readonly follower: SegmentKvStore;
  private readonly usesBlocks: boolean;
  private nowMs = 0;
  private isPlanning = false;

  constructor(
    options: Partial<RecompressionDeps> & { readonly layout?: SegmentLayout; readonly usesBlocks?: boolean } = {},
  ) {
    const { layout, usesBlocks = true, ...changed } = options;
    const { compressor } = this;
    this.usesBlocks = usesBlocks;
    const compress = (value: Uint8Array): Uint8Array | undefined => compressor.compress(value, this.maxBytes);
    this.writes = new CompressedWrites({
      compressor,
      rules: { isOn: true, exceptPrefixes: [] },
      maxBytes: (layout ?? STANDARD_LAYOUT).fragmentAboveBytes,
      metrics: NULL_METRICS,
    });
    if (!usesBlocks) this.writes.blocksOf = (_key, content) => (this.isPlanning ? this.pagesOf(content) : undefined);
    this.recompression = recompressionFor(compressor, { compress, blocks: this.writes, ...changed });
    const newStore = (): SegmentKvStore =>
      new SegmentKvStore({ compressor, ...(layout && { layout, maxKeyBytes: 100 }) });
    [this.leader, this.follower] = [newStore(), newStore()];
    this.limit({ maxBytes: Infinity, policy: 'noeviction' });
    this.segments.values.compression = this.recompression;
  }

  get segments(): SegmentStore {
    return this.leader.segmentStore;
  }

  get liveBytes(): number {
    return this.segments.partition.table.liveBytes;
  }

  private get maxBytes(): number {
    return this.segments.partition.table.layout.fragmentAboveBytes;
  }

  private pagesOf(content: Uint8Array): StoredForm[] {
    const pageBytes = pageBytesOf(this.segments.partition.table.layout);
    return Array.from({ length: Math.ceil(content.length / pageBytes) }, (_, i) => {
      const page = content.subarray(i * pageBytes, (i + 1) * pageBytes);
      const compressed = this.compressor.compress(page, this.maxBytes);
      return { bytes: compressed ?? page, isCompressed: compressed !== undefined };
    });
  }

  limit(rules: MemoryRules): void {
    const formats = this.usesBlocks ? NEWEST_FORMATS : FORMATS_OF_VERSION_10;
    for (const store of [this.leader, this.follower]) store.setMemoryRules({ ...rules, ...formats });
  }

  /** Opens the next dictionary. */
  open(text = COMMON): void {
    const number = (this.compressor.known.at(-1)?.number ?? 0) + 1;
    openDictionary(this.compressor, number, `${number}${text}`);
    const known = new Set(this.compressor.known.map((dictionary) => dictionary.number));
    for (const store of [this.leader, this.follower]) store.setDictionaries(number, known);
  }

  apply(write: LoggedWrite): WriteReply | undefined {
    if (!this.recompression.isImmediate) {
      const entry = encodeWriteBatch({ timeMs: 0, memoryRules: undefined, readMarks: [], writes: [write] });
      for (const logged of decodeWriteBatch(entry).writes) this.follower.apply(logged);
    }
    return this.leader.apply(write);
  }

  set(key: string, value: Uint8Array, lifetime: Lifetime = NO_EXPIRY, as?: DocumentKind): WriteReply | undefined {
    return this.apply(
      this.writes.of({ type: 'set', key: bytes(key), value, as, lifetime, condition: ALWAYS, returnOld: false }),
    );
  }

  setFields(key: string, fields: Readonly<Record<string, Uint8Array>>): WriteReply | undefined {
    const list = Object.entries(fields).map(([name, value]) => ({ name: bytes(name), value }));
    return this.apply({ type: 'change-hash', key: bytes(key), change: { type: 'set', fields: list } });
  }

  get(key: string, options: Partial<GetRequest> = {}): Uint8Array | null {
    const reply = this.leader.read({ type: 'get', key: bytes(key), ...options }, 0);
    return reply.type === 'get' ? reply.value : expect.unreachable(`a get was answered with ${reply.type}`);
  }

  /** Returns the writes of the next step of recompression, which is two seconds after the previous one. */
  plan(): readonly LoggedWrite[] {
    this.isPlanning = true;
    const rewrites = this.recompression.step(this.segments, (this.nowMs += 2_000));
    this.isPlanning = false;
    return rewrites.map((rewrite) => ({ type: 'rewrite', ...rewrite }));
  }

  /** Recompresses until twenty steps in a row plan nothing, and returns the number of rewrites. */
  settle(): number {
    let count = 0;
    for (let idleSteps = 0; idleSteps < 20 && count < 100_000;) {
      const writes = this.plan();
      idleSteps = writes.length === 0 ? idleSteps + 1 : 0;
      for (const write of writes) this.apply(write);
      count += writes.length;
    }
    return count;
  }

  /** Returns the numbers of the dictionaries that records are compressed with. */
  dictionariesInUse(): readonly number[] {
    const { partition } = this.segments;
    const [cursor, record, numbers] = [new IndexCursor(), new RecordView(), new Set<number>()];
    for (let more = partition.index.seek(cursor, FIRST_TAG); more; more = partition.index.advance(cursor)) {
      partition.readAt(cursor.location, record);
      if (record.isCompressed) numbers.add(dictionaryOf(record.bytes, record.keyEnd));
    }
    return [...numbers].sort((a, b) => a - b);
  }
}
