/**
 * Chooses a home partition at the node that a client has asked, which saves the hop to the primary of the first key, and
 * lets the node's transactions share attempts. The choice affects only speed.
 */
import { fromLatin1 } from '../../../base/bytes.js';
import type { ScriptedTransaction } from '../../../protocol/programs.js';

/** These commands do not read the values that they replace. */
export const BLIND_WRITES: ReadonlySet<string> = new Set(['mset', 'msetnx', 'del', 'unlink']);

/** A home without keys of the program is one more participant, which is too costly beside fewer partitions. */
const MIN_PARTITIONS = 3;
const MAX_TRIES = 64;
/** After this many attempts in a row have met the locks of other nodes, the choice pauses, so that contenders share one. */
const MAX_CONTENDED = 3;
const PAUSE_MS = 1_000;

/** Returns whether the command uses all its keys. Others, like scripts and BRPOP, may need only their first partition. */
export function usesAllKeys(command: string): boolean {
  return command === 'exec' || BLIND_WRITES.has(command);
}

export interface Placement {
  readonly numberOf: (key: Uint8Array) => number;
  canBeHome(key: Uint8Array): boolean;
}

export class HomeChoice {
  private lastNumber = 0;
  private contended = 0;
  private pausedUntilMs = -Infinity;

  /** Returns a key of the home partition, or undefined to leave the program to the primary of its first key. */
  homeKeyOf({ requests }: ScriptedTransaction, placement: Placement, nowMs: number): Uint8Array | undefined {
    if (nowMs < this.pausedUntilMs) return undefined;
    const own = requests.find(({ key }) => placement.canBeHome(key));
    if (own !== undefined) return own.key;
    if (new Set(requests.map(({ key }) => placement.numberOf(key))).size < MIN_PARTITIONS) return undefined;
    for (let tries = 0; tries < MAX_TRIES; tries++) {
      // The key is only locked, and differs for each program so that they do not wait for each other.
      const key = fromLatin1(`dcache:home:${++this.lastNumber}`);
      if (placement.canBeHome(key)) return key;
    }
    return undefined;
  }

  onAttempt(isContended: boolean, nowMs: number): void {
    this.contended = isContended ? this.contended + 1 : 0;
    if (this.contended < MAX_CONTENDED) return;
    this.contended = 0;
    this.pausedUntilMs = nowMs + PAUSE_MS;
  }
}
