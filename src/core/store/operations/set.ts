import { uncompressedLength } from '../../compression/value-compressor.js';
import { checkKey, checkValueBytes } from '../request-checks.js';
import type { FragmentRun } from '../segments/values.js';
import type { ValueWriteCommand } from './command.js';
import {
  checkCondition,
  checkLifetime,
  conditionHolds,
  decodeCondition,
  decodeLifetime,
  encodeCondition,
  encodeLifetime,
  expiryOf,
} from './write-options.js';

const KIND = { set: 1, packed: 17 } as const;

export const set = {
  kinds: [KIND.set, KIND.packed],
  writes: 'value',
  check({ key, value, condition, lifetime }) {
    checkKey(key);
    checkValueBytes(value.length);
    checkCondition(condition);
    checkLifetime(lifetime);
  },
  requiresVersion2: ({ lifetime, isCompressed }) => lifetime.type === 'until' || isCompressed === true,
  writtenBytes: ({ value, isCompressed }) => (isCompressed === true ? uncompressedLength(value, 0) : value.length),
  replyBytes: ({ returnOld }, before) => (returnOld ? before : 0),
  /** @param run The value, if it has been written in fragments. */
  decide(keys, { key, value, isCompressed, condition, lifetime, returnOld }, run?: FragmentRun) {
    const needsBefore = returnOld || condition.type !== 'always' || lifetime.type === 'keep';
    const before = returnOld ? keys.findString(key) : needsBefore ? keys.find(key) : undefined;
    const old = returnOld && before !== undefined ? keys.segments.entry.copyOfValue() : null;
    if (!conditionHolds(condition, before)) return { type: 'set', applied: false, version: before?.version ?? 0, old };
    const { timeMs } = keys;
    const expiresAtMs = expiryOf(lifetime, before, keys);
    if (expiresAtMs <= timeMs) {
      if (run !== undefined) keys.segments.dropRun(run);
      keys.segments.delete(key, timeMs);
      return { type: 'set', applied: true, version: 0, old };
    }
    const version = run === undefined ? keys.put(key, value, expiresAtMs, isCompressed) : keys.putRun(run, expiresAtMs);
    return { type: 'set', applied: true, version, old };
  },
  encode(writer, { key, value, isCompressed, returnOld, lifetime, condition }) {
    writer
      .uint8(isCompressed === true ? KIND.packed : KIND.set)
      .lengthAndBytes(key)
      .lengthAndBytes(value)
      .uint8(returnOld ? 1 : 0);
    encodeLifetime(writer, lifetime);
    encodeCondition(writer, condition);
  },
  decode(reader, kind) {
    const key = reader.lengthAndBytes();
    const value = reader.lengthAndBytes();
    const returnOld = reader.uint8() === 1;
    const lifetime = decodeLifetime(reader);
    const condition = decodeCondition(reader);
    const set = { type: 'set', key, value, returnOld, lifetime, condition } as const;
    return kind === KIND.packed ? { isCompressed: true, ...set } : set;
  },
} satisfies ValueWriteCommand<'set'>;
