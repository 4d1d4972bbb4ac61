/**
 * Compresses the values of set requests on the node that executes them. This happens before they are logged, so that
 * all later stages handle fewer bytes.
 */
import type { Counter, Metrics } from '../../base/metrics.js';
import type { ValueCompressor } from '../../core/compression/value-compressor.js';
import type { KeyWrite } from '../../core/store/requests.js';

type SetRequest = Extract<KeyWrite, { readonly type: 'set' }>;

/** This node's compression settings. */
export interface CompressionRules {
  readonly isOn: boolean;
  /** Values of keys with one of these prefixes are never compressed. */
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
  readonly packer: ValueCompressor;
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
    const { packer, rules } = this.deps;
    if (!rules.isOn || packer.number === 0) return write;
    if (write.type === 'set') return this.packed(write);
    if (write.type !== 'transaction' || !write.requests.some(({ type }) => type === 'set')) return write;
    return { ...write, requests: write.requests.map((part) => (part.type === 'set' ? this.packed(part) : part)) };
  }

  /** Returns the compressed value, or undefined if the value is to be stored unchanged. */
  pack(key: Uint8Array, value: Uint8Array): Uint8Array | undefined {
    const { packer, rules, maxBytes } = this.deps;
    if (!rules.isOn || packer.number === 0 || this.isExcluded(key)) return undefined;
    const startMs = performance.now();
    const packed = packer.compress(value, maxBytes);
    const ms = performance.now() - startMs;
    this.ms += ms;
    this.seconds.add(ms / 1000);
    if (packed === undefined) return undefined;
    this.rawBytes += value.length;
    this.storedBytes += packed.length;
    this.before.add(value.length);
    this.after.add(packed.length);
    return packed;
  }

  private packed(set: SetRequest): SetRequest {
    const value = this.pack(set.key, set.value);
    return value === undefined ? set : { ...set, value, isPacked: true };
  }

  private isExcluded(key: Uint8Array): boolean {
    const { exceptPrefixes } = this.deps.rules;
    return exceptPrefixes.some((prefix) => prefix.every((byte, i) => key[i] === byte));
  }
}
