/**
 * Compresses values on the node that executes their writes, by this node's settings. For set requests this happens
 * before they are logged, so that all later stages handle fewer bytes.
 */
import type { Counter, Metrics } from '../../base/metrics.js';
import { isWorthCompressing } from '../../core/compression/compressibility.js';
import type { ValueCompressor } from '../../core/compression/value-compressor.js';
import { blockBytesOf, MAX_BLOCK_RATIO, packBlocks } from '../../core/store/compression/blocks.js';
import type { BlockCompression, StoredForm } from '../../core/store/compression/record-compression.js';
import { nameOf } from '../../protocol/databases.js';
import type { KeyWrite } from '../../protocol/requests.js';
import { longestPatchedKey } from '../../core/store/segments/patches.js';

type SetRequest = Extract<KeyWrite, { readonly type: 'set' }>;

/** A value of more than this many records rarely shrinks to one, so it is compressed in blocks at once. */
const MAX_WHOLE_RECORDS = 3;

/** This node's compression settings. */
export interface CompressionRules {
  readonly isOn: boolean;
  /** Values of keys with one of these prefixes are never compressed, in any database. */
  readonly exceptPrefixes: readonly Uint8Array[];
}

/** Totals over all values compressed on this node. */
export interface CompressionTotals {
  readonly rawBytes: number;
  readonly storedBytes: number;
  readonly ms: number;
}

export const NO_COMPRESSION: CompressionRules = { isOn: false, exceptPrefixes: [] };

export interface CompressedWritesDeps {
  readonly compressor: ValueCompressor;
  readonly rules: CompressionRules;
  /** The largest value that fits in one record. */
  readonly maxBytes: number;
  readonly metrics: Metrics;
}

export class CompressedWrites implements BlockCompression {
  private readonly deps: CompressedWritesDeps;
  private readonly before: Counter;
  private readonly after: Counter;
  private readonly seconds: Counter;
  private rawBytes = 0;
  private storedBytes = 0;
  private ms = 0;

  constructor(deps: CompressedWritesDeps) {
    this.deps = deps;
    const { metrics } = deps;
    this.before = metrics.counter('packedBytes', { as: 'raw' });
    this.after = metrics.counter('packedBytes', { as: 'stored' });
    this.seconds = metrics.counter('packingTime', {});
  }

  get totals(): CompressionTotals {
    const { rawBytes, storedBytes, ms } = this;
    return { rawBytes, storedBytes, ms };
  }

  of(write: KeyWrite): KeyWrite {
    if (!this.isActive) return write;
    if (write.type === 'set') return this.compressed(write);
    if (write.type !== 'transaction' || !write.requests.some(({ type }) => type === 'set')) return write;
    return this.compressedParts(write);
  }

  private compressedParts(write: Extract<KeyWrite, { readonly type: 'transaction' }>): KeyWrite {
    return { ...write, requests: write.requests.map((part) => (part.type === 'set' ? this.compressed(part) : part)) };
  }

  isWantedFor(key: Uint8Array): boolean {
    return this.isActive && !this.isExcluded(key);
  }

  isExcluded(key: Uint8Array): boolean {
    const { exceptPrefixes } = this.deps.rules;
    if (exceptPrefixes.length === 0) return false;
    const name = nameOf(key);
    return exceptPrefixes.some((prefix) => prefix.every((byte, i) => name[i] === byte));
  }

  /** Returns the compressed value, or undefined if the value is to be stored unchanged. */
  compress(value: Uint8Array, maxBytes = this.deps.maxBytes): Uint8Array | undefined {
    if (!isWorthCompressing(value)) return undefined;
    const startMs = performance.now();
    const compressed = this.deps.compressor.compress(value, maxBytes);
    const ms = performance.now() - startMs;
    this.ms += ms;
    this.seconds.add(ms / 1000);
    if (compressed === undefined) return undefined;
    this.rawBytes += value.length;
    this.storedBytes += compressed.length;
    this.before.add(value.length);
    this.after.add(compressed.length);
    return compressed;
  }

  blocksOf(key: Uint8Array, content: Uint8Array): readonly StoredForm[] | undefined {
    if (!this.mayHaveBlocks(key) || !this.isWantedFor(key)) return undefined;
    const blockBytes = blockBytesOf(this.deps.maxBytes);
    let forms: StoredForm[] | undefined;
    let coveredBytes = 0;
    for (let at = 0; at < content.length; at += blockBytes) {
      const block = content.subarray(at, at + blockBytes);
      if (!isWorthCompressing(block)) continue;
      forms ??= [];
      const bytes = this.compress(block, block.length * MAX_BLOCK_RATIO);
      if (bytes === undefined) continue;
      if (coveredBytes < at) forms.push({ bytes: content.subarray(coveredBytes, at), isCompressed: false });
      forms.push({ bytes, isCompressed: true });
      coveredBytes = at + block.length;
    }
    if (coveredBytes < content.length) forms?.push({ bytes: content.subarray(coveredBytes), isCompressed: false });
    return forms;
  }

  /** Works like `blocksOf`, and returns the blocks as a request carries them. */
  packed(key: Uint8Array, content: Uint8Array): Uint8Array | undefined {
    const forms = this.blocksOf(key, content);
    return forms && packBlocks(this.deps.compressor.number, forms);
  }

  private mayHaveBlocks(key: Uint8Array): boolean {
    return key.length <= longestPatchedKey({ fragmentAboveBytes: this.deps.maxBytes });
  }

  private get isActive(): boolean {
    return this.deps.compressor.number !== 0 && this.deps.rules.isOn;
  }

  private compressValue({ key, value }: SetRequest): Uint8Array | undefined {
    const { maxBytes } = this.deps;
    if (value.length <= maxBytes || !this.mayHaveBlocks(key)) return this.compress(value);
    return (value.length <= MAX_WHOLE_RECORDS * maxBytes ? this.compress(value) : undefined) ?? this.packed(key, value);
  }

  private compressed(set: SetRequest): SetRequest {
    const value = this.isExcluded(set.key) ? undefined : this.compressValue(set);
    return value === undefined ? set : { isCompressed: true, ...set, value };
  }
}
