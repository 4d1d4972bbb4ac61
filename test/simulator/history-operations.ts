/** Chooses a client's operations, and converts them to requests and their replies to history results. */
import { assert } from '../../src/base/assert.js';
import type { Prng } from '../../src/base/prng.js';
import type { KvReply } from '../../src/protocol/replies.js';
import { ALWAYS, NO_EXPIRY, type KvRequest, type Lifetime } from '../../src/protocol/requests.js';
import type { KvCondition, KvInput, KvResult } from '../checker/kv-model.js';
import type { WorkloadParameters, WriteMix } from './scenario/workload-parameters.js';

export interface Operation {
  readonly key: string;
  readonly input: KvInput;
  /** The TTL of a set, which is longer than a run. By default there is none. */
  readonly lifetime?: Lifetime;
}

const bytes = (text: string): Uint8Array => Buffer.from(text, 'latin1').slice();
const text = (value: Uint8Array): string => Buffer.from(value).toString('latin1');

/** Keys whose number is a multiple of this mostly hold numbers. */
const COUNTER_EVERY = 3;
/** This exceeds the clock jumps of a run. */
const DAY_MS = 24 * 60 * 60_000;
const MAX_DAYS = 300;
const SHORT_TTL_MS = 200;

export class HistoryOperations {
  private readonly prng: Prng;
  private readonly parameters: WorkloadParameters;
  private readonly client: string;
  private values = 0;

  constructor(client: string, parameters: WorkloadParameters, prng: Prng) {
    this.client = client;
    this.parameters = parameters;
    this.prng = prng;
  }

  /** @param seenVersion A version that the client has recently seen for some key, for use in conditions. */
  next(seenVersion: (key: string) => number): Operation {
    const { prng, parameters } = this;
    const number = prng.below(parameters.keys);
    const key = parameters.keyNames[number] ?? `k${number}`;
    if (prng.chance(parameters.readPercent, 100)) {
      return { key, input: { type: prng.chance(9, 10) ? 'get' : 'inspect' } };
    }
    const isCounter = number % COUNTER_EVERY === 1;
    switch (this.drawWrite(isCounter)) {
      case 'incr':
        return { key, input: { type: 'incr', delta: String(prng.between(-3, 9)) } };
      case 'append':
        return { key, input: { type: 'append', value: this.newValue('+') } };
      case 'delete':
        return { key, input: { type: 'delete', condition: this.drawCondition(seenVersion(key)) } };
      case 'set': {
        const value = isCounter ? String(prng.below(1000)) : this.newValue('=');
        return this.withTtl({ key, input: { type: 'set', value, condition: this.drawCondition(seenVersion(key)) } });
      }
    }
  }

  /** The first write of the key with that number. */
  preload(number: number): Operation {
    const key = this.parameters.keyNames[number] ?? `k${number}`;
    return this.withTtl({ key, input: { type: 'set', value: this.newValue('=') } });
  }

  /** Returns a request for a key that no other client uses. */
  shortLived(): Extract<KvRequest, { type: 'set' }> & { readonly lifetime: { readonly ttlMs: number } } {
    const lifetime = { type: 'ttl', ttlMs: SHORT_TTL_MS } as const;
    const value = bytes(this.newValue('~'));
    return { type: 'set', key: bytes(`last-${this.client}`), value, lifetime, condition: ALWAYS, returnOld: false };
  }

  private withTtl(operation: Operation): Operation {
    const { hasTtl, mixesLifetimes } = this.parameters;
    const type = hasTtl ? 'ttl' : mixesLifetimes ? this.prng.pick(['forever', 'keep', 'ttl'] as const) : 'forever';
    if (type !== 'ttl') return { ...operation, lifetime: { type } };
    return { ...operation, lifetime: { type: 'ttl', ttlMs: DAY_MS * this.prng.between(1, MAX_DAYS) } };
  }

  /** Returns a unique value, so that a read identifies the write that it saw. */
  private newValue(mark: string): string {
    const { maxValueBytes, largeOneIn } = this.parameters;
    const padding = maxValueBytes > 0 && this.prng.chance(1, largeOneIn) ? this.prng.below(maxValueBytes) : 0;
    return `${mark}${this.client}.${this.values++}${'.'.repeat(padding)}`;
  }

  private drawWrite(isCounter: boolean): keyof WriteMix {
    const { incr, append, set, delete: deletes } = this.parameters.writes;
    if (isCounter && incr > 0 && this.prng.chance(2, 3)) return 'incr';
    const draw = this.prng.below(append + set + deletes) + (this.prng.chance(1, 20) ? -incr : 0);
    if (draw < 0) return 'incr';
    if (draw < append) return 'append';
    return draw < append + deletes ? 'delete' : 'set';
  }

  private drawCondition(version: number): KvCondition | undefined {
    if (!this.prng.chance(this.parameters.conditionPercent, 100)) return undefined;
    const draw = this.prng.below(4);
    if (draw === 0) return { type: 'absent' };
    if (draw === 1) return { type: 'present' };
    return { type: 'version', version };
  }
}

/** @param returnOld Whether a set asks for the old value, which keeps it off the fast path. */
export function toRequest({ key, input, lifetime = NO_EXPIRY }: Operation, returnOld: boolean): KvRequest {
  const name = bytes(key);
  switch (input.type) {
    case 'get':
    case 'inspect':
      return { type: input.type, key: name };
    case 'set': {
      const condition = input.condition ?? ALWAYS;
      return { type: 'set', key: name, value: bytes(input.value), lifetime, condition, returnOld };
    }
    case 'delete':
      return { type: 'delete', key: name, condition: input.condition ?? ALWAYS };
    case 'incr':
      return { type: 'increment', key: name, delta: BigInt(input.delta) };
    case 'append':
      return { type: 'append', key: name, value: bytes(input.value) };
    case 'lose':
      assert(false, 'no client requests a loss');
  }
}

export function toResult(reply: KvReply, hasOld: boolean): KvResult {
  switch (reply.type) {
    case 'get':
      return { type: 'get', value: reply.value === null ? null : text(reply.value), version: reply.version };
    case 'inspect':
      return { type: 'inspect', found: reply.found, version: reply.version };
    case 'set': {
      const { applied, version, old } = reply;
      return { type: 'set', applied, version, ...(hasOld && { old: old === null ? null : text(old) }) };
    }
    case 'delete':
      return { type: 'delete', deleted: reply.deleted };
    case 'increment':
      return { type: 'incr', value: reply.value.toString(), version: reply.version };
    case 'append':
      return { type: 'append', length: reply.valueBytes, version: reply.version };
    default:
      assert(false, 'a reply is of the kind that was asked for');
  }
}

/** Converts a refusal by the store, which is the increment of a value that is not a number. */
export const REFUSED_INCREMENT: KvResult = { type: 'incr', value: null };

export function historyKeys({ keys, keyNames }: WorkloadParameters): readonly string[] {
  return Array.from({ length: keys }, (_, i) => keyNames[i] ?? `k${i}`);
}
