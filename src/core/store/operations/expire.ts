import { MalformedBytes } from '../../../base/byte-reader.js';
import { isExtendedRequest } from '../../../protocol/extended-requests.js';
import { LIFETIME_CONDITIONS } from '../../../protocol/requests.js';
import type { ValueWriteCommand } from './command.js';
import { decodeLifetime, encodeLifetime, expiryOf, mayExpireAt, storedExpiry } from './write-options.js';

/** The log kinds. `expireIf` is the encoding that release 0.1.0 cannot read. */
const KIND = { expire: 3, expireIf: 11 } as const;
/** The maximum number of bytes that a TTL change rewrites. For a larger value, only the head is rewritten. */
const MOVED_BYTES = 32 * 1024;

export const expire = {
  kinds: [KIND.expire, KIND.expireIf],
  writes: 'lifetime',
  writtenBytes: (_, before) => Math.min(before, MOVED_BYTES),
  replyBytes: ({ returnValue }, before) => (returnValue === true ? before : 0),
  /** A change to the TTL alone keeps the version, because the value has not changed. */
  decide(keys, { key, lifetime, conditions, returnValue }) {
    const { segments, timeMs } = keys;
    const before = returnValue === true ? keys.findString(key) : keys.find(key);
    const value = returnValue !== true ? {} : { value: before === undefined ? null : segments.entry.copyOfValue() };
    if (before === undefined) return { type: 'expire', changed: false, applied: false, ...value };
    const expiresAtMs = expiryOf(lifetime, before, keys);
    const applied = mayExpireAt(conditions, before.expiresAtMs, expiresAtMs);
    if (!applied || expiresAtMs === before.expiresAtMs) return { type: 'expire', changed: false, applied, ...value };
    const changed =
      expiresAtMs <= timeMs ? segments.delete(key, timeMs) : segments.setExpiry(key, storedExpiry(expiresAtMs), timeMs);
    return { type: 'expire', changed, applied, ...value };
  },
  encode(writer, request) {
    const { key, lifetime, conditions = [], returnValue } = request;
    const isNew = isExtendedRequest(request);
    writer.uint8(isNew ? KIND.expireIf : KIND.expire).lengthAndBytes(key);
    encodeLifetime(writer, lifetime);
    if (!isNew) return;
    writer.uint8(returnValue === true ? 1 : 0).uint8(conditions.length);
    for (const condition of conditions) writer.uint8(LIFETIME_CONDITIONS.indexOf(condition));
  },
  decode(reader, kind) {
    const key = reader.lengthAndBytes();
    const lifetime = decodeLifetime(reader);
    if (kind === KIND.expire) return { type: 'expire', key, lifetime };
    const returnsValue = reader.uint8() === 1;
    const conditions = Array.from({ length: reader.uint8() }, () => {
      const condition = LIFETIME_CONDITIONS[reader.uint8()];
      if (condition === undefined) throw new MalformedBytes('a condition of a lifetime of unknown kind');
      return condition;
    });
    return {
      type: 'expire',
      key,
      lifetime,
      ...(conditions.length > 0 ? { conditions } : {}),
      ...(returnsValue ? { returnValue: true } : {}),
    };
  },
} satisfies ValueWriteCommand<'expire'>;
