/**
 * Tracks bits that were flipped in parity shards, and whether they are still wrong. Folds and unfolds are linear, so a
 * flip persists until the shard is reset or dropped. After a flip, the node is scrubbed repeatedly until the shard is
 * repaired.
 */
import { assert } from '../../../src/base/assert.js';
import type { Prng } from '../../../src/base/prng.js';
import type { ParityShards } from '../../../src/core/replication/parity-shards.js';
import type { EccProcess } from './ecc-process.js';

export interface Flip {
  readonly host: string;
  readonly parity: ParityShards;
  readonly number: number;
  readonly at: number;
  readonly mask: number;
}

export class Flips {
  private readonly flips = new Set<Flip>();
  private repairedCount = 0;

  get repaired(): number {
    return this.repairedCount;
  }

  /** Flips a bit in some shard of a node. Undefined if it has none. */
  flipSome(proc: EccProcess, prng: Prng): Flip | undefined {
    const { host, replicas } = proc;
    const shards: { readonly parity: ParityShards; readonly number: number }[] = [];
    for (const [group, { parity }] of replicas) {
      if (parity === undefined) continue;
      for (let position = 0; position < proc.kOf(group); position++) {
        for (const { number } of parity.listings(position)) {
          if (this.of(parity, number) === undefined) shards.push({ parity, number });
        }
      }
    }
    if (shards.length === 0) return undefined;
    const { parity, number } = prng.pick(shards);
    const bytes = parity.shard(number);
    if (bytes === undefined) return undefined;
    return this.flip({ host, parity, number, at: prng.below(bytes.length), mask: 1 << prng.below(8) });
  }

  flip(flip: Flip): Flip {
    const bytes = flip.parity.shard(flip.number);
    assert(bytes !== undefined, 'a bit flips in a shard that exists');
    bytes[flip.at] = (bytes[flip.at] ?? 0) ^ flip.mask;
    this.flips.add(flip);
    return flip;
  }

  isUnrepaired(flip: Flip): boolean {
    return this.flips.has(flip);
  }

  /** Returns a flip that is not repaired yet. */
  get any(): Flip | undefined {
    for (const flip of this.flips) return flip;
    return undefined;
  }

  of(parity: ParityShards, number: number): Flip | undefined {
    for (const flip of this.flips) if (flip.parity === parity && flip.number === number) return flip;
    return undefined;
  }

  /** Records that the shard has been repaired. */
  onRepaired(flip: Flip): void {
    if (this.flips.delete(flip)) this.repairedCount++;
  }

  /** Forgets the flips in shards that no longer exist. */
  pruneRemoved(parity: ParityShards): void {
    for (const flip of this.flips) {
      if (flip.parity === parity && parity.contentOf(flip.number) === undefined) this.flips.delete(flip);
    }
  }

  /** Forgets the flips in the groups that a reshape has dropped. */
  pruneDropped({ host, replicas }: EccProcess): void {
    for (const flip of this.flips) {
      if (flip.host === host && ![...replicas.values()].some(({ parity }) => parity === flip.parity))
        this.flips.delete(flip);
    }
  }

  /** Forgets the flips of an incarnation that has ended. */
  onEnded(host: string): void {
    for (const flip of this.flips) if (flip.host === host) this.flips.delete(flip);
  }
}
