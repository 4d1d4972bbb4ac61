/**
 * Holds a string or document of one record for the bitmap, HyperLogLog and JSON commands that run without an overlay
 * (single-command.ts). Of a larger string, they can only read short ranges.
 */
import { EMPTY_BYTES } from '../../base/bytes.js';
import type { AnswerTo, KeyAnswer, RequestOfType } from '../../core/store/keyspace.js';
import { overwritten } from '../../core/store/operations/append.js';
import { partOf } from '../../core/store/operations/get.js';
import type { ReadKey } from '../../core/store/overlay/overlay-key.js';
import { type KeyRequest, replacement } from '../../protocol/requests.js';
import { STANDARD_LAYOUT } from '../../core/store/segments/layout.js';
import type { DocumentKind } from '../../protocol/data-types.js';

export class SmallString {
  /** The write that stores the current value, if that has been changed. */
  write: RequestOfType<'set'> | undefined;
  private readonly stored: AnswerTo<'inspect'>;
  private readonly read: ReadKey;
  /** The kind of document, or undefined for a string. A request for another type needs an overlay. */
  private readonly as: DocumentKind | undefined;
  /** It is undefined for a larger string. */
  private value: Uint8Array | null | undefined;

  private constructor(
    read: ReadKey,
    stored: AnswerTo<'inspect'>,
    as: DocumentKind | undefined,
    value?: Uint8Array | null,
  ) {
    this.as = as;
    this.read = read;
    this.stored = stored;
    this.value = value;
  }

  /** Returns undefined if the key holds another type, or a larger string that may be written to. */
  static tryRead(read: ReadKey, key: Uint8Array, readsOnly: boolean, as?: DocumentKind): SmallString | undefined {
    const stored = read({ type: 'inspect', key, isUse: true });
    if (stored.type !== 'inspect' || stored.fieldCount !== undefined || (stored.found && stored.as !== as))
      return undefined;
    if (stored.valueBytes > STANDARD_LAYOUT.fragmentAboveBytes)
      return readsOnly ? new SmallString(read, stored, as) : undefined;
    const reply = read(as === undefined ? { type: 'get', key } : { type: 'get', key, as });
    return reply.type === 'get' ? new SmallString(read, stored, as, reply.value) : undefined;
  }

  /** The most bytes that the last request has handled. */
  get costBytes(): number {
    return this.value === undefined ? STANDARD_LAYOUT.fragmentAboveBytes : this.sizeBytes;
  }

  private get sizeBytes(): number {
    return this.value?.length ?? 0;
  }

  /** Returns undefined if the request needs an overlay. */
  answer(request: KeyRequest): KeyAnswer | undefined {
    const { value, stored, as } = this;
    if (value === undefined) return request.type === 'inspect' ? stored : this.tryRange(request);
    const { version, ttlMs, expiresAtMs } = stored;
    switch (request.type) {
      case 'inspect':
        if (value !== null && as !== undefined)
          return { type: 'inspect', found: true, version, valueBytes: value.length, ttlMs, expiresAtMs, as };
        return { type: 'inspect', found: value !== null, version, valueBytes: this.sizeBytes, ttlMs, expiresAtMs };
      case 'get': {
        const { hash, range } = request;
        if (hash !== undefined || request.as !== as) return undefined;
        return { type: 'get', value: value && range ? value.subarray(...partOf(value.length, range)) : value, version };
      }
      case 'overwrite':
        if (
          as !== undefined ||
          request.value.length === 0 ||
          request.offset + request.value.length > STANDARD_LAYOUT.fragmentAboveBytes
        )
          return undefined;
        this.put(request.key, overwritten(value ?? EMPTY_BYTES, request.offset, request.value));
        return { type: 'overwrite', valueBytes: this.sizeBytes, version };
      case 'set':
        if (request.as !== as) return undefined;
        if (request.lifetime.type !== 'keep' || request.condition.type !== 'always' || request.returnOld)
          return undefined;
        this.put(request.key, request.value);
        return { type: 'set', applied: true, version, old: null };
      default:
        return undefined;
    }
  }

  private tryRange(request: KeyRequest): KeyAnswer | undefined {
    if (request.type !== 'get' || request.range === undefined) return undefined;
    const [from, end] = partOf(this.stored.valueBytes, request.range);
    const reply = end - from > STANDARD_LAYOUT.fragmentAboveBytes ? undefined : this.read(request);
    return reply?.type === 'get' ? reply : undefined;
  }

  private put(key: Uint8Array, value: Uint8Array): void {
    this.value = value;
    this.write = replacement(key, value, { type: 'keep' }, this.as);
  }
}
