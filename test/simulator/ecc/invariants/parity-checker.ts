/**
 * Checks I8: every parity shard is, byte for byte, the encoding of exactly the segments that it records, where a
 * missing segment counts as zeros. A shard with an injected bit flip may differ in that bit until it is repaired.
 */
import type { ParityShards } from '../../../../src/core/replication/parity-shards.js';
import type { SegmentLayout } from '../../../../src/core/store/segments/layout.js';
import { codecOf } from '../codecs.js';
import type { EccCluster } from '../ecc-cluster.js';
import type { EccProcess } from '../ecc-process.js';
import type { Flips } from '../flips.js';
import type { SealedSegments } from './sealed-segments.js';

/** Shards with unchanged contributions are still checked at this interval. */
const RECHECK_MS = 200;

interface LastCheck {
  readonly contributions: Map<number, string>;
  /** The applied and the missing segments, which are all that changes contributions. */
  progress: string;
  atMs: number;
}

export class ParityChecker {
  private readonly cluster: EccCluster;
  private readonly sealed: SealedSegments;
  private readonly layout: SegmentLayout;
  private readonly flips: Flips;
  private readonly lastChecks = new WeakMap<ParityShards, LastCheck>();
  private shards = 0;

  constructor(parts: {
    readonly cluster: EccCluster;
    readonly sealed: SealedSegments;
    readonly layout: SegmentLayout;
    readonly flips: Flips;
  }) {
    this.cluster = parts.cluster;
    this.sealed = parts.sealed;
    this.layout = parts.layout;
    this.flips = parts.flips;
  }

  /** The number of shards that were recomputed. */
  get checked(): number {
    return this.shards;
  }

  check(proc: EccProcess): void {
    for (const [group, { parity }] of proc.replicas) {
      if (parity === undefined) continue;
      let lastChecks = this.lastChecks.get(parity);
      if (lastChecks === undefined)
        this.lastChecks.set(parity, (lastChecks = { contributions: new Map(), progress: '', atMs: 0 }));
      const isDue = this.cluster.nowMs >= lastChecks.atMs + RECHECK_MS;
      const progress = progressOf(proc, group, parity);
      if (!isDue && progress === lastChecks.progress) continue;
      lastChecks.progress = progress;
      if (isDue) lastChecks.atMs = this.cluster.nowMs;
      for (const number of stripesOf(parity, proc.kOf(group))) {
        // Reading the shard would take its changes away from the worker.
        if (parity.hasPendingFolds(number)) {
          lastChecks.progress = '';
          continue;
        }
        const contributions = JSON.stringify(parity.contributions(number));
        if (!isDue && lastChecks.contributions.get(number) === contributions) continue;
        lastChecks.contributions.set(number, contributions);
        this.checkShard(proc, group, parity, number);
      }
      this.flips.pruneRemoved(parity);
    }
  }

  private checkShard(proc: EccProcess, group: number, parity: ParityShards, number: number): void {
    const { host } = proc;
    const { k, m } = proc.codeOf(group);
    const sizeBytes = this.layout.sizeBytes(number);
    const blank = (): Uint8Array => new Uint8Array(sizeBytes);
    const data = Array.from({ length: k }, blank);
    for (const { position, checksum } of parity.contributions(number)) {
      const segment = this.sealed.find(`${group}.${position}`, number, checksum);
      if (segment === undefined) {
        const what = `${host}, group ${group}: segment ${number} of position ${position}`;
        this.cluster.fail('only what a primary has sealed is folded', what);
        return;
      }
      data[position]?.set(segment);
    }
    const shards = Array.from({ length: m }, blank);
    codecOf(k, m).encode(data, shards);
    this.shards++;
    const shard = proc.shardOf(group, number);
    const expected = shards[parity.parityIndex];
    if (shard !== undefined && expected !== undefined && this.isRight(parity, number, shard, expected)) return;
    const what = `${host}, group ${group}, shard ${parity.parityIndex} of stripe ${number}`;
    this.cluster.fail('I8: a parity shard is the code of what it records', what);
  }

  private isRight(parity: ParityShards, number: number, shard: Uint8Array, expected: Uint8Array): boolean {
    const flip = this.flips.of(parity, number);
    if (flip !== undefined) {
      if (equal(shard, expected)) this.flips.onRepaired(flip);
      else expected[flip.at] = (expected[flip.at] ?? 0) ^ flip.mask;
    }
    return equal(shard, expected);
  }
}

function progressOf(proc: EccProcess, group: number, parity: ParityShards): string {
  let progress = `${parity.owed().length}`;
  for (let position = 0, k = proc.kOf(group); position < k; position++)
    progress += ` ${proc.state(group, position)?.appliedIndex}`;
  return progress;
}

function stripesOf(parity: ParityShards, k: number): ReadonlySet<number> {
  const numbers = new Set<number>();
  for (let position = 0; position < k; position++) {
    for (const { number } of parity.listings(position)) numbers.add(number);
  }
  return numbers;
}

function equal(a: Uint8Array, b: Uint8Array): boolean {
  return Buffer.compare(a, b) === 0;
}
