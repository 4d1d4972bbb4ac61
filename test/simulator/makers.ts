/**
 * Checks I14: a value computed after a miss is not stored if the key was written in the meantime. A few keys are read
 * with miss tracking, deleted, and set conditionally on a miss that a client received some time earlier.
 *
 * Overlapping requests may execute in either order. A write therefore counts only if it was sent after the miss was
 * returned, and acknowledged before the set was sent.
 */
import { assert } from '../../src/base/assert.js';
import type { Prng } from '../../src/base/prng.js';
import { ALWAYS, FOREVER, type KvReply, type KvRequest } from '../../src/store/requests.js';
import type { Reach } from './reach.js';

const KEYS = 3;
/** So that some are older than a change of primary. */
const REMEMBERED = 12;

interface Miss {
  readonly key: number;
  readonly name: string;
  readonly toldAt: number;
}

/** What to ask for, and what takes the answer. */
export interface Making {
  readonly request: KvRequest;
  readonly onReply: (reply: KvReply) => void;
}

export class MakerWatch {
  private readonly fail: (invariant: string, details: string) => void;
  private readonly reach: Reach;
  /** Counts what is asked and told, in the order in which it happens. */
  private now = 0;
  /** By key, when the last write that is known to be done was asked for. */
  private readonly written = new Map<number, number>();
  private readonly misses: Miss[] = [];

  constructor(reach: Reach, fail: (invariant: string, details: string) => void) {
    this.reach = reach;
    this.fail = fail;
  }

  next(prng: Prng): Making {
    const key = prng.below(KEYS);
    const draw = prng.below(6);
    if (draw === 0) return this.remove(key);
    return draw < 3 && this.misses.length > 0 ? this.store(prng.pick(this.misses)) : this.read(key);
  }

  private read(key: number): Making {
    return {
      request: { type: 'get', key: nameOf(key), notesMiss: true },
      onReply: (reply) => {
        if (reply.type !== 'get' || reply.miss === undefined) return;
        this.misses.push({ key, name: reply.miss, toldAt: ++this.now });
        if (this.misses.length > REMEMBERED) this.misses.shift();
      },
    };
  }

  private remove(key: number): Making {
    const askedAt = ++this.now;
    return {
      request: { type: 'delete', key: nameOf(key), condition: ALWAYS },
      onReply: () => this.onWritten(key, askedAt),
    };
  }

  private store({ key, name, toldAt }: Miss): Making {
    const askedAt = ++this.now;
    const isLate = (this.written.get(key) ?? 0) > toldAt;
    const condition = { type: 'absent', miss: name } as const;
    const value = Buffer.from(`made after ${name}`).slice();
    return {
      request: { type: 'set', key: nameOf(key), value, lifetime: FOREVER, condition, returnOld: false },
      onReply: (reply) => {
        assert(reply.type === 'set', 'an answer is to its request');
        if (!reply.applied) {
          if (isLate) this.reach.count('computed values that came too late');
          return;
        }
        this.reach.count('computed values stored');
        this.onWritten(key, askedAt);
        if (isLate) this.fail('I14: what is computed follows no newer write', `key ${key}, missed as ${name}`);
      },
    };
  }

  private onWritten(key: number, askedAt: number): void {
    this.written.set(key, Math.max(askedAt, this.written.get(key) ?? 0));
  }
}

function nameOf(key: number): Uint8Array {
  return Buffer.from(`made ${key}`).slice();
}
