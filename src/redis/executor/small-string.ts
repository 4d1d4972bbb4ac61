/** Holds a string of one record for the bitmap and HyperLogLog commands that run without an overlay (single-command.ts). */
import { EMPTY_BYTES } from '../../base/bytes.js';
import type { AnswerTo, KeyAnswer, RequestOfType } from '../../core/store/keyspace.js';
import { overwritten } from '../../core/store/operations/append.js';
import { partOf } from '../../core/store/operations/get.js';
import type { ReadKey } from '../../core/store/overlay/overlay-key.js';
import { ALWAYS, type KeyRequest } from '../../core/store/requests.js';
import { STANDARD_LAYOUT } from '../../core/store/segments/layout.js';

const MAX_BYTES = STANDARD_LAYOUT.fragmentAboveBytes;

export class SmallString {
  /** The write that stores the current value, if that has been changed. */
  write: RequestOfType<'set'> | undefined;
  private readonly stored: AnswerTo<'inspect'>;
  private value: Uint8Array | null;

  private constructor(stored: AnswerTo<'inspect'>, value: Uint8Array | null) {
    this.stored = stored;
    this.value = value;
  }

  /** Returns undefined if the key holds a collection or a larger string. */
  static tryRead(read: ReadKey, key: Uint8Array): SmallString | undefined {
    const stored = read({ type: 'inspect', key });
    if (stored.type !== 'inspect' || stored.fieldCount !== undefined || stored.valueBytes > MAX_BYTES) return undefined;
    const reply = read({ type: 'get', key });
    return reply.type === 'get' ? new SmallString(stored, reply.value) : undefined;
  }

  get sizeBytes(): number {
    return this.value?.length ?? 0;
  }

  /** Returns undefined if the request needs an overlay. */
  answer(request: KeyRequest): KeyAnswer | undefined {
    const { value, stored } = this;
    const { version, ttlMs, expiresAtMs } = stored;
    switch (request.type) {
      case 'inspect':
        return { type: 'inspect', found: value !== null, version, valueBytes: this.sizeBytes, ttlMs, expiresAtMs };
      case 'get': {
        const { hash, range } = request;
        if (hash !== undefined) return undefined;
        return { type: 'get', value: value && range ? value.subarray(...partOf(value.length, range)) : value, version };
      }
      case 'overwrite':
        if (request.value.length === 0 || request.offset + request.value.length > MAX_BYTES) return undefined;
        this.put(request.key, overwritten(value ?? EMPTY_BYTES, request.offset, request.value));
        return { type: 'overwrite', valueBytes: this.sizeBytes, version };
      case 'set':
        if (request.lifetime.type !== 'keep' || request.condition.type !== 'always' || request.returnOld)
          return undefined;
        this.put(request.key, request.value);
        return { type: 'set', applied: true, version, old: null };
      default:
        return undefined;
    }
  }

  private put(key: Uint8Array, value: Uint8Array): void {
    this.value = value;
    this.write = { type: 'set', key, value, lifetime: { type: 'keep' }, condition: ALWAYS, returnOld: false };
  }
}
