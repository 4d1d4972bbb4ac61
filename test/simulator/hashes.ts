/**
 * Checks hashes, whose fields the history treats like keys. Each field is linearizable by itself, and an operation that
 * removes the hash deletes all fields at some point between its request and its reply. Additional fields make the
 * hashes large enough to be split into buckets.
 *
 * Atomicity is checked separately: two fields are always written together, to the same value, and a read of both must
 * find them equal.
 */
import { assert } from '../../src/base/assert.js';
import { toLatin1 } from '../../src/base/bytes.js';
import { DcacheError } from '../../src/base/errors.js';
import type { Prng } from '../../src/base/prng.js';
import { type Field, fieldsIn } from '../../src/protocol/fields.js';
import { decodeValues } from '../../src/core/store/collections/hash-answers.js';
import type { KvReply } from '../../src/protocol/replies.js';
import { ALWAYS, NO_EXPIRY, type HashChange, type KeyRequest } from '../../src/protocol/requests.js';
import type { ScriptedTransaction } from '../../src/protocol/programs.js';
import type { KvInput, KvResult } from '../checker/kv-model.js';
import type { Coverage } from './coverage.js';

const HASHES = ['h0', 'h1'];
const FIELDS = ['f0', 'f1', 'f2', 'f3', 'f4', 'f5'];
/** This one holds numbers. */
const COUNTER = 'f0';
const PAIRED_FIELDS = ['twin', 'other twin'];
const OTHERS = 60;
const OTHER_BYTES = [10, 200, 200, 3_000];

const bytes = (text: string): Uint8Array => Buffer.from(text, 'latin1').slice();

/** The history's record of a request, for one field. */
export interface HashCall {
  readonly key: string;
  readonly input: KvInput;
  readonly resultOf: (reply: KvReply | DcacheError) => KvResult | undefined;
}

export interface HashWork {
  readonly request: KeyRequest | ScriptedTransaction;
  readonly calls: readonly HashCall[];
  readonly onReply: (reply: KvReply | DcacheError) => void;
}

/** Returns the history keys of a store key, which for a hash are its fields. */
export function historyKeysOf(storedKey: string): readonly string[] {
  return HASHES.includes(storedKey) ? FIELDS.map((field) => nameOf(storedKey, field)) : [storedKey];
}

/** Keys of the store with hashes. */
export const HASH_KEYS: readonly string[] = HASHES;

function nameOf(hash: string, field: string): string {
  return `${hash} ${field}`;
}

export class HashWorkload {
  private readonly reach: Coverage;
  private readonly fail: (invariant: string, details: string) => void;
  private values = 0;

  constructor(reach: Coverage, fail: (invariant: string, details: string) => void) {
    this.reach = reach;
    this.fail = fail;
  }

  next(prng: Prng): HashWork {
    const hash = prng.pick(HASHES);
    const field = prng.pick(FIELDS);
    switch (prng.below(12)) {
      case 0:
      case 1:
        return this.set(hash, field, prng);
      case 2:
        return this.fill(hash, prng);
      case 3:
        return this.setPair(hash);
      case 4:
        return this.increment(hash);
      case 5:
        return prng.chance(1, 2) ? this.remove(hash, field) : this.deleteSomeFields(hash, prng);
      case 6:
        return prng.chance(1, 4) ? this.removeHash(hash, prng) : this.set(hash, field, prng);
      case 7:
      case 8:
        return this.readAll(hash);
      case 9:
        return this.readPair(hash);
      default:
        return this.read(hash, [field, prng.pick(FIELDS)]);
    }
  }

  /** Returns all history keys of a hash. */
  readAll(hash: string): HashWork {
    const request = { type: 'get', key: bytes(hash), hash: { type: 'all' } } as const;
    const found = (reply: KvReply | DcacheError): ReadonlyMap<string, string> | undefined => {
      if (isMissing(reply)) return new Map();
      return reply instanceof DcacheError
        ? undefined
        : new Map(fieldsOf(reply).map(({ name, value }) => [toLatin1(name), toLatin1(value)]));
    };
    const calls = FIELDS.map((field): HashCall => {
      return { ...this.getCall(hash, field), resultOf: (reply) => seen(found(reply)?.get(field), found(reply)) };
    });
    const onReply = (reply: KvReply | DcacheError): void => {
      const fields = found(reply);
      if (fields === undefined) return;
      if (fields.size > OTHERS / 2) this.reach.count('hashes of several buckets read');
      this.compare(PAIRED_FIELDS.map((twin) => fields.get(twin)));
    };
    return { request, calls, onReply };
  }

  private read(hash: string, fields: readonly string[]): HashWork {
    const request = this.asking(hash, fields);
    const calls = [...new Set(fields)].map((field): HashCall => {
      const resultOf = (reply: KvReply | DcacheError): KvResult | undefined => {
        const values = valuesOf(reply, fields.length);
        return seen(values?.[fields.indexOf(field)] ?? undefined, values);
      };
      return { ...this.getCall(hash, field), resultOf };
    });
    return { request, calls, onReply: () => undefined };
  }

  private readPair(hash: string): HashWork {
    const onReply = (reply: KvReply | DcacheError): void => {
      const values = valuesOf(reply, PAIRED_FIELDS.length);
      if (values !== undefined) this.compare(values);
    };
    return { request: this.asking(hash, PAIRED_FIELDS), calls: [], onReply };
  }

  private compare(values: readonly (string | null | undefined)[]): void {
    const [first, second] = values.map((value) => value ?? 'missing');
    if (first !== second) this.fail('a change of a hash is atomic', `two fields are ${first} and ${second}`);
  }

  private set(hash: string, field: string, prng: Prng): HashWork {
    const value = field === COUNTER ? String(prng.below(100)) : `=${this.values++}`;
    const onlyNew = prng.chance(1, 4);
    const fields = [{ name: bytes(field), value: bytes(value) }];
    const condition = onlyNew ? ({ type: 'absent' } as const) : undefined;
    return this.change(hash, onlyNew ? { type: 'set', fields, onlyNew } : { type: 'set', fields }, [
      {
        key: nameOf(hash, field),
        input: { type: 'set', value, condition },
        resultOf: (reply) => changed(reply, (count) => ({ type: 'set', applied: !onlyNew || count === 1 })),
      },
    ]);
  }

  private increment(hash: string): HashWork {
    return this.change(hash, { type: 'increment', name: bytes(COUNTER), delta: 1n }, [
      {
        key: nameOf(hash, COUNTER),
        input: { type: 'incr', delta: '1' },
        resultOf: (reply) => changed(reply, (_, value) => ({ type: 'incr', value: toLatin1(value ?? bytes('')) })),
      },
    ]);
  }

  private remove(hash: string, field: string): HashWork {
    return this.change(hash, { type: 'remove', names: [bytes(field)] }, [
      {
        key: nameOf(hash, field),
        input: { type: 'delete' },
        resultOf: (reply) => changed(reply, (count) => ({ type: 'delete', deleted: count === 1 })),
      },
    ]);
  }

  private setPair(hash: string): HashWork {
    const value = bytes(`${this.values++}`);
    return this.change(hash, { type: 'set', fields: PAIRED_FIELDS.map((name) => ({ name: bytes(name), value })) }, []);
  }

  /** Pads the hash with fields that no client reads. */
  private fill(hash: string, prng: Prng): HashWork {
    const from = prng.below(OTHERS);
    const value = bytes('.'.repeat(prng.pick(OTHER_BYTES)));
    const fields = Array.from({ length: 20 }, (_, i) => ({ name: bytes(`other ${(from + i) % OTHERS}`), value }));
    return this.change(hash, { type: 'set', fields }, []);
  }

  private deleteSomeFields(hash: string, prng: Prng): HashWork {
    const from = prng.below(OTHERS);
    const names = Array.from({ length: 40 }, (_, i) => bytes(`other ${(from + i) % OTHERS}`));
    return this.change(hash, { type: 'remove', names }, []);
  }

  /** Deletes the hash, or replaces it with a string that is deleted later. */
  private removeHash(hash: string, prng: Prng): HashWork {
    const key = bytes(hash);
    const calls = FIELDS.map((field): HashCall => {
      const resultOf = (reply: KvReply | DcacheError): KvResult | undefined =>
        reply instanceof DcacheError ? undefined : { type: 'delete' };
      return { key: nameOf(hash, field), input: { type: 'delete' }, resultOf };
    });
    const request: KeyRequest = prng.chance(2, 3)
      ? { type: 'delete', key, condition: ALWAYS }
      : { type: 'set', key, value: bytes('string'), lifetime: NO_EXPIRY, condition: ALWAYS, returnOld: false };
    return { request, calls, onReply: () => undefined };
  }

  private change(hash: string, change: HashChange, calls: readonly HashCall[]): HashWork {
    return { request: { type: 'change-hash', key: bytes(hash), change }, calls, onReply: () => undefined };
  }

  private getCall(hash: string, field: string): Pick<HashCall, 'key' | 'input'> {
    return { key: nameOf(hash, field), input: { type: 'get' } };
  }

  private asking(hash: string, fields: readonly string[]): KeyRequest {
    return { type: 'get', key: bytes(hash), hash: { type: 'fields', names: fields.map(bytes) } };
  }
}

/** The key holds a string, so it has no fields. */
function isMissing(reply: KvReply | DcacheError): boolean {
  return reply instanceof DcacheError && reply.code === 'WRONG_TYPE';
}

function fieldsOf(reply: KvReply): readonly Field[] {
  assert(reply.type === 'get', 'an answer is to its request');
  return fieldsIn(reply.value ?? bytes(''));
}

/** Undefined stands for an unknown outcome. */
function valuesOf(reply: KvReply | DcacheError, count: number): readonly (string | null)[] | undefined {
  if (isMissing(reply)) return decodeValues(null, count).map(() => null);
  if (reply instanceof DcacheError) return undefined;
  assert(reply.type === 'get', 'an answer is to its request');
  return decodeValues(reply.value, count).map((value) => value && toLatin1(value));
}

function seen(value: string | undefined, answer: object | undefined): KvResult | undefined {
  return answer === undefined ? undefined : { type: 'get', value: value ?? null };
}

function changed(
  reply: KvReply | DcacheError,
  resultOf: (count: number, value: Uint8Array | null) => KvResult,
): KvResult | undefined {
  if (reply instanceof DcacheError) return undefined;
  assert(reply.type === 'change-hash', 'an answer is to its request');
  return resultOf(reply.count, reply.value);
}
