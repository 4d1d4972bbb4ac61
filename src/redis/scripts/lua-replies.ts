/** Converts between Lua values and replies in both protocol versions, by Redis's rules. */
import { LIMITS } from '../../base/limits.js';
import { integerOf } from '../../lua/format.js';
import { general } from '../../lua/number-text.js';
import { LuaTable, type Value } from '../../lua/values.js';
import { doubleText } from '../resp/doubles.js';
import type { Protocol, Reply } from '../resp/replies.js';
import { textOf } from './program.js';

/** Signals that a script's result exceeds the size limit. */
export class AnswerTooLong extends Error {}

/** The nesting limit, which stops a table that contains itself. */
const MOST_LEVELS = 100;
/** The minimum encoded size of a value. */
const LEAST_BYTES = 4;
const DOUBLE_DIGITS = 17;

/**
 * Encodes a script's return value for the client, as Latin-1.
 * @param own The protocol version that the script has chosen. From 3 on, true and false are distinct types.
 * @param maxBytes The limit on the size of its strings, plus a few bytes per value.
 * @throws AnswerTooLong if the result exceeds the limit.
 */
export function luaReply(
  value: Value,
  client: Protocol,
  own: Protocol,
  maxBytes: number = LIMITS.maxTransactionBytes,
): string {
  let left = Math.min(maxBytes, LIMITS.maxValueBytes);
  const write = (item: Value, level: number): string => {
    // Before it is written: a table that is there twice in another, and that in the next, soon comes to more than there is memory for.
    left -= typeof item === 'string' ? item.length + LEAST_BYTES : LEAST_BYTES;
    if (left < 0) throw new AnswerTooLong();
    return typeof item === 'string'
      ? bulk(item)
      : written(item, client, own, level, (inner) => write(inner, level + 1));
  };
  const text = write(value, 0);
  if (text.length > LIMITS.maxValueBytes) throw new AnswerTooLong();
  return text;
}

function written(
  value: Exclude<Value, string>,
  client: Protocol,
  own: Protocol,
  level: number,
  within: (item: Value) => string,
): string {
  const none = client === 3 ? '_\r\n' : '$-1\r\n';
  if (typeof value === 'number') return `:${integerOf(value)}\r\n`;
  if (typeof value === 'boolean') {
    if (own === 2) return value ? ':1\r\n' : none;
    return client === 3 ? `#${value ? 't' : 'f'}\r\n` : `:${value ? 1 : 0}\r\n`;
  }
  if (!(value instanceof LuaTable)) return none;
  if (level > MOST_LEVELS) return '-ERR reached lua stack limit\r\n';
  const error = value.get('err');
  if (typeof error === 'string') return errorText(error);
  const status = value.get('ok');
  if (typeof status === 'string') return `+${oneLine(status)}\r\n`;
  const double = value.get('double');
  if (typeof double === 'number') {
    const text = general(double, DOUBLE_DIGITS);
    return client === 3 ? `,${text}\r\n` : bulk(text);
  }
  const map = value.get('map');
  if (map instanceof LuaTable) {
    const entries = entriesOf(map).map(([key, item]) => within(key) + within(item));
    return `${client === 3 ? `%${entries.length}` : `*${2 * entries.length}`}\r\n${entries.join('')}`;
  }
  const set = value.get('set');
  if (set instanceof LuaTable) {
    const items = entriesOf(set).map(([key]) => within(key));
    return `${client === 3 ? '~' : '*'}${items.length}\r\n${items.join('')}`;
  }
  const large = value.get('big_number');
  if (typeof large === 'string') return client === 3 ? `(${oneLine(large)}\r\n` : bulk(oneLine(large));
  const verbatim = value.get('verbatim_string');
  if (verbatim instanceof LuaTable) {
    const [format, text] = [verbatim.get('format'), verbatim.get('string')];
    if (typeof format === 'string' && typeof text === 'string') {
      return client === 3 ? `=${text.length + 4}\r\n${format.slice(0, 3).padEnd(3)}:${text}\r\n` : bulk(text);
    }
  }
  const items: string[] = [];
  for (let at = 1, item = value.get(at); item !== undefined; item = value.get(++at)) items.push(within(item));
  return `*${items.length}\r\n${items.join('')}`;
}

export function errorText(message: string): string {
  return `-${oneLine(message)}\r\n`;
}

function oneLine(text: string): string {
  return text.replace(/[\r\n]/g, ' ');
}

function bulk(text: string): string {
  return `$${text.length}\r\n${text}\r\n`;
}

function entriesOf(table: LuaTable): (readonly [Value, Value])[] {
  const entries: (readonly [Value, Value])[] = [];
  for (let entry = table.next(undefined); entry; entry = table.next(entry[0])) entries.push(entry);
  return entries;
}

/**
 * Converts a command's reply into the value that the script sees.
 * @param own The protocol version that the script has chosen.
 */
export function luaValue(reply: Reply, own: Protocol): Value {
  if (reply === null) return own === 3 ? undefined : false;
  if (typeof reply === 'number') return reply;
  if (typeof reply === 'bigint') return Number(reply);
  if (typeof reply === 'string') return Buffer.from(reply).toString('latin1');
  return reply instanceof Uint8Array ? textOf(reply) : composedValue(reply, own);
}

/** This is a separate function so that plain replies do not pay for allocating its closures. */
function composedValue(reply: Exclude<Extract<Reply, object>, Uint8Array>, own: Protocol): Value {
  const list = (items: readonly Reply[]): LuaTable => new LuaTable(items.map((item) => luaValue(item, own)));
  if (isList(reply)) return list(reply);
  switch (reply.type) {
    case 'status':
      return LuaTable.of({ ok: reply.text });
    case 'double':
      return own === 2 ? (reply.text ?? doubleText(reply.value)) : LuaTable.of({ double: reply.value });
    case 'error':
      return LuaTable.of({ err: Buffer.from(reply.text).toString('latin1') });
    case 'map': {
      if (own === 2) return list(reply.isNested ? reply.entries : reply.entries.flat());
      const map = new LuaTable();
      for (const [key, value] of reply.entries) map.set(luaValue(key, own), luaValue(value, own));
      return LuaTable.of({ map });
    }
    case 'packed':
      return list(reply.strings.toViews());
    case 'pairs':
      return list(own === 2 ? reply.entries.flat() : reply.entries);
    case 'set': {
      if (own === 2) return list(reply.items);
      const set = new LuaTable();
      for (const item of reply.items) set.set(luaValue(item, own), true);
      return LuaTable.of({ set });
    }
    case 'text': {
      const text = Buffer.from(reply.text).toString('latin1');
      return own === 2 ? text : LuaTable.of({ verbatim_string: LuaTable.of({ string: text, format: 'txt' }) });
    }
    case 'pinned': {
      const text = reply.value.parts.map(textOf).join('');
      reply.value.release();
      return text;
    }
    case 'large':
      return luaValue(reply.whole(), own);
    case 'bulks':
    case 'written':
      throw new Error('a script cannot call another script');
    case 'no-array':
      return own === 3 ? undefined : false;
    default:
      return undefined;
  }
}

function isList(reply: object): reply is readonly Reply[] {
  return Array.isArray(reply);
}
