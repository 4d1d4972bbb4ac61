import { originalLength } from '../compression/blocks.js';
import type { FragmentRun } from '../segments/values.js';
import type { ValueWriteCommand } from './command.js';
import {
  conditionHolds,
  decodeCondition,
  decodeLifetime,
  encodeCondition,
  encodeLifetime,
  expiryOf,
} from './write-options.js';
import { documentNumber, documentOf } from '../../../protocol/data-types.js';
import { documentSet } from '../../../protocol/requests.js';

const KIND = { set: 1, packed: 17 } as const;
/** The options share a byte with the number of a document's kind. */
const RETURN_OLD = 1;
const KEEPS_TYPE = 2;
const DOCUMENT_SHIFT = 2;

export const set = {
  kinds: [KIND.set, KIND.packed],
  writes: 'value',
  writtenBytes: ({ value, isCompressed }) => (isCompressed === true ? originalLength(value) : value.length),
  replyBytes: ({ returnOld }, before) => (returnOld ? before : 0),
  /** @param run The value, if it has been written in fragments. */
  decide(keys, { key, value, isCompressed, condition, lifetime, returnOld, as, keepsType }, run?: FragmentRun) {
    const needsBefore = returnOld || condition.type !== 'always' || lifetime.type === 'keep';
    const before = returnOld || keepsType ? keys.findString(key, as) : needsBefore ? keys.find(key) : undefined;
    const old = returnOld && before !== undefined ? keys.segments.entry.copyOfValue() : null;
    if (!conditionHolds(condition, before)) return { type: 'set', applied: false, version: before?.version ?? 0, old };
    const { timeMs } = keys;
    const expiresAtMs = expiryOf(lifetime, before, keys);
    if (expiresAtMs <= timeMs) {
      if (run !== undefined) keys.segments.dropRun(run);
      keys.segments.delete(key, timeMs);
      return { type: 'set', applied: true, version: 0, old };
    }
    const version =
      run === undefined ? keys.put(key, value, expiresAtMs, isCompressed, as) : keys.putRun(run, expiresAtMs, as);
    return { type: 'set', applied: true, version, old };
  },
  encode(writer, { key, value, isCompressed, returnOld, lifetime, condition, as, keepsType }) {
    writer
      .uint8(isCompressed === true ? KIND.packed : KIND.set)
      .lengthAndBytes(key)
      .lengthAndBytes(value)
      .uint8((returnOld ? RETURN_OLD : 0) | (keepsType ? KEEPS_TYPE : 0) | (documentNumber(as) << DOCUMENT_SHIFT));
    encodeLifetime(writer, lifetime);
    encodeCondition(writer, condition);
  },
  decode(reader, kind) {
    const key = reader.lengthAndBytes();
    const value = reader.lengthAndBytes();
    const options = reader.uint8();
    const returnOld = (options & RETURN_OLD) !== 0;
    const as = documentOf(options >> DOCUMENT_SHIFT);
    const lifetime = decodeLifetime(reader);
    const condition = decodeCondition(reader);
    const plain = { type: 'set', key, value, returnOld, lifetime, condition } as const;
    const set = as === undefined ? plain : documentSet(plain, as, (options & KEEPS_TYPE) !== 0);
    return kind === KIND.packed ? { isCompressed: true, ...set } : set;
  },
} satisfies ValueWriteCommand<'set'>;
