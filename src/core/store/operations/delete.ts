import type { ValueWriteCommand } from './command.js';
import { conditionHolds, decodeCondition, encodeCondition } from './write-options.js';

/** The log kinds. `take` is a delete that returns the value. */
const KIND = { delete: 2, take: 10 } as const;

export const deletion = {
  kinds: [KIND.delete, KIND.take],
  writes: 'nothing',
  writtenBytes: () => 0,
  replyBytes: ({ returnOld }, before) => (returnOld === true ? before : 0),
  decide(keys, { key, condition, returnOld }) {
    const needsBefore = returnOld === true || condition.type !== 'always';
    const before = returnOld === true ? keys.findString(key) : needsBefore ? keys.find(key) : undefined;
    const old = returnOld !== true ? {} : { old: before === undefined ? null : keys.segments.entry.copyOfValue() };
    if (!conditionHolds(condition, before)) return { type: 'delete', deleted: false, ...old };
    return { type: 'delete', deleted: keys.segments.delete(key, keys.timeMs), ...old };
  },
  encode(writer, { key, condition, returnOld }) {
    writer.uint8(returnOld === true ? KIND.take : KIND.delete).lengthAndBytes(key);
    encodeCondition(writer, condition);
  },
  decode(reader, kind) {
    const key = reader.lengthAndBytes();
    const condition = decodeCondition(reader);
    return kind === KIND.take
      ? { type: 'delete', key, condition, returnOld: true }
      : { type: 'delete', key, condition };
  },
} satisfies ValueWriteCommand<'delete'>;
