/**
 * Compresses values on the node that executes their writes, by this node's settings. For set requests this happens
 * before they are logged, so that all later stages handle fewer bytes.
 */
import type { Counter, Metrics } from '../../base/metrics.js';
import { isWorthCompressing } from '../../core/compression/compressibility.js';
import type { ValueCompressor } from '../../core/compression/value-compressor.js';
import { nameOf } from '../../core/store/databases.js';
import type { KeyWrite } from '../../core/store/requests.js';

type SetRequest = Extract<KeyWrite, { readonly type: 'set' }>;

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

export class CompressedWrites {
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
  compress(value: Uint8Array): Uint8Array | undefined {
    if (!isWorthCompressing(value)) return undefined;
    const startMs = performance.now();
    const compressed = this.deps.compressor.compress(value, this.deps.maxBytes);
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

  private get isActive(): boolean {
    return this.deps.compressor.number !== 0 && this.deps.rules.isOn;
  }

  private compressed(set: SetRequest): SetRequest {
    const value = this.isExcluded(set.key) ? undefined : this.compress(set.value);
    return value === undefined ? set : { isCompressed: true, ...set, value };
  }
}
