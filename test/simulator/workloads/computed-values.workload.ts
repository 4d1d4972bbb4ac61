/**
 * Checks I14: a value computed after a miss is not stored if the key was written in the meantime. A few keys are read
 * with miss tracking, deleted, and set conditionally on a miss that a client received some time earlier.
 *
 * Overlapping requests may execute in either order. A write therefore counts only if it was sent after the miss was
 * returned, and acknowledged before the set was sent.
 */
import { assert } from '../../../src/base/assert.js';
import { DcacheError } from '../../../src/base/errors.js';
import type { Prng } from '../../../src/base/prng.js';
import type { KvReply } from '../../../src/protocol/replies.js';
import { ALWAYS, NO_EXPIRY, type KvRequest } from '../../../src/protocol/requests.js';
import type { Coverage } from '../coverage.js';
import type { Workload } from './workload.js';

const KEYS = 3;
/** Enough misses are kept for some to predate a failover. */
const MAX_MISSES = 12;

interface Miss {
  readonly key: number;
  readonly name: string;
  readonly repliedAt: number;
}

/** A request, and the function that takes its reply. */
interface GetOrSetStep {
  readonly request: KvRequest;
  readonly onReply: (reply: KvReply) => void;
}

export const COMPUTED_VALUES: Workload = {
  name: 'computed values',
  cannotBear: ['undone writes'],
  covers: [],
  start(run) {
    const checker = new GetOrSetChecker(run.world.reach, run.fail);
    for (const client of [run.storeClient(), run.storeClient()])
      run.loop(async () => {
        const { request, onReply } = checker.next(run.prng);
        const variant = client.variantOf(request);
        const reply = await client.send(variant.request);
        const outcome = reply instanceof DcacheError ? reply : variant.meaning(reply);
        if (!(outcome instanceof DcacheError)) onReply(outcome);
      });
    return undefined;
  },
};

class GetOrSetChecker {
  private readonly fail: (invariant: string, details: string) => void;
  private readonly reach: Coverage;
  /** A logical clock that orders requests and replies. */
  private now = 0;
  /** The start time of the last acknowledged write, by key. */
  private readonly written = new Map<number, number>();
  private readonly misses: Miss[] = [];

  constructor(reach: Coverage, fail: (invariant: string, details: string) => void) {
    this.reach = reach;
    this.fail = fail;
  }

  next(prng: Prng): GetOrSetStep {
    const key = prng.below(KEYS);
    const draw = prng.below(6);
    if (draw === 0) return this.remove(key);
    return draw < 3 && this.misses.length > 0 ? this.store(prng.pick(this.misses)) : this.read(key);
  }

  private read(key: number): GetOrSetStep {
    return {
      request: { type: 'get', key: nameOf(key), notesMiss: true },
      onReply: (reply) => {
        if (reply.type !== 'get' || reply.miss === undefined) return;
        this.misses.push({ key, name: reply.miss, repliedAt: ++this.now });
        if (this.misses.length > MAX_MISSES) this.misses.shift();
      },
    };
  }

  private remove(key: number): GetOrSetStep {
    const invokedAt = ++this.now;
    return {
      request: { type: 'delete', key: nameOf(key), condition: ALWAYS },
      onReply: () => this.onWritten(key, invokedAt),
    };
  }

  private store({ key, name, repliedAt }: Miss): GetOrSetStep {
    const invokedAt = ++this.now;
    const isLate = (this.written.get(key) ?? 0) > repliedAt;
    const condition = { type: 'absent', miss: name } as const;
    const value = Buffer.from(`made after ${name}`).slice();
    return {
      request: { type: 'set', key: nameOf(key), value, lifetime: NO_EXPIRY, condition, returnOld: false },
      onReply: (reply) => {
        assert(reply.type === 'set', 'an answer is to its request');
        if (!reply.applied) {
          if (isLate) this.reach.count('computed values that came too late');
          return;
        }
        this.reach.count('computed values stored');
        this.onWritten(key, invokedAt);
        if (isLate) this.fail('I14: what is computed follows no newer write', `key ${key}, missed as ${name}`);
      },
    };
  }

  private onWritten(key: number, invokedAt: number): void {
    this.written.set(key, Math.max(invokedAt, this.written.get(key) ?? 0));
  }
}

function nameOf(key: number): Uint8Array {
  return Buffer.from(`made ${key}`).slice();
}
