/** Encodes the result of a script in both protocol versions, by Redis's rules. */
import { LIMITS } from '../../base/limits.js';
import { integerOf } from '../lua/format.js';
import { formatGeneral } from '../lua/number-text.js';
import { LuaTable, type Value } from '../lua/values.js';
import type { Protocol } from '../resp/replies.js';

/** Signals that a script's result exceeds the size limit. */
export class ReplyTooLarge extends Error {}

/** The nesting limit, which stops a table that contains itself. */
const MAX_DEPTH = 100;
/** The minimum encoded size of a value. */
const MIN_BYTES = 4;
const DOUBLE_DIGITS = 17;
const PIECE_BYTES = 16 * 1024;

/**
 * Encodes a script's return value for the client.
 * @param scriptProtocol The protocol version that the script has chosen. From 3 on, true and false are distinct types.
 * @param maxBytes The limit on the size of its strings, plus a few bytes per value.
 * @throws ReplyTooLarge if the result exceeds the limit.
 */
export function luaReply(value: Value, client: Protocol, scriptProtocol: Protocol, maxBytes: number): Uint8Array {
  if (typeof value === 'number') return Buffer.from(integer(value), 'latin1');
  const encoder = new LuaReplyEncoder(value, client, scriptProtocol, Math.min(maxBytes, LIMITS.maxAssembledBytes));
  let text = '';
  while (!encoder.isDone) text += encoder.next();
  if (text.length > LIMITS.maxAssembledBytes) throw new ReplyTooLarge();
  return Buffer.from(text, 'latin1');
}

/** An array, map or set, of which `at` items have been encoded. */
interface Aggregate {
  readonly header: string;
  readonly items: readonly Value[];
  at: number;
}

/** Works like `luaReply`, a piece at a time. */
export class LuaReplyEncoder {
  private readonly client: Protocol;
  private readonly scriptProtocol: Protocol;
  private readonly open: Aggregate[];
  private bytesLeft: number;
  /** A long string is a piece of its own, because a concatenation would be copied in one step. */
  private pending: string[] = [];

  constructor(value: Value, client: Protocol, scriptProtocol: Protocol, maxBytes: number) {
    this.client = client;
    this.scriptProtocol = scriptProtocol;
    this.open = [{ header: '', items: [value], at: 0 }];
    this.bytesLeft = maxBytes;
  }

  get isDone(): boolean {
    return this.open.length === 0;
  }

  /** Returns the next piece, in Latin-1. */
  next(): string {
    const { open } = this;
    let text = this.pending.pop() ?? '';
    for (let top = open.at(-1); top !== undefined && text.length < PIECE_BYTES; top = open.at(-1)) {
      if (top.at === top.items.length) {
        open.pop();
        continue;
      }
      const item = top.items[top.at++];
      // Tables that share subtables can be exponentially larger when they are encoded.
      this.bytesLeft -= typeof item === 'string' ? item.length + MIN_BYTES : MIN_BYTES;
      if (this.bytesLeft < 0) throw new ReplyTooLarge();
      if (typeof item === 'string' && item.length >= PIECE_BYTES) {
        this.pending = ['\r\n', item];
        return `${text}$${item.length}\r\n`;
      }
      const encoded =
        typeof item === 'string' ? bulk(item) : encode(item, this.client, this.scriptProtocol, open.length - 1);
      text += typeof encoded === 'string' ? encoded : encoded.header;
      if (typeof encoded !== 'string') open.push(encoded);
    }
    return text;
  }
}

function encode(
  value: Exclude<Value, string>,
  client: Protocol,
  scriptProtocol: Protocol,
  level: number,
): string | Aggregate {
  const none = client === 3 ? '_\r\n' : '$-1\r\n';
  if (typeof value === 'number') return integer(value);
  if (typeof value === 'boolean') {
    if (scriptProtocol === 2) return value ? ':1\r\n' : none;
    return client === 3 ? `#${value ? 't' : 'f'}\r\n` : `:${value ? 1 : 0}\r\n`;
  }
  if (!(value instanceof LuaTable)) return none;
  if (level > MAX_DEPTH) return '-ERR reached lua stack limit\r\n';
  const error = value.get('err');
  if (typeof error === 'string') return errorText(error);
  const status = value.get('ok');
  if (typeof status === 'string') return `+${oneLine(status)}\r\n`;
  const double = value.get('double');
  if (typeof double === 'number') {
    const text = formatGeneral(double, DOUBLE_DIGITS);
    return client === 3 ? `,${text}\r\n` : bulk(text);
  }
  const map = value.get('map');
  if (map instanceof LuaTable) {
    const items = contentsOf(map, true);
    return { header: client === 3 ? `%${items.length / 2}\r\n` : `*${items.length}\r\n`, items, at: 0 };
  }
  const set = value.get('set');
  if (set instanceof LuaTable) {
    const items = contentsOf(set, false);
    return { header: `${client === 3 ? '~' : '*'}${items.length}\r\n`, items, at: 0 };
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
  let count = 0;
  while (value.get(count + 1) !== undefined) count++;
  const items = count === value.items.length ? value.items : Array.from({ length: count }, (_, i) => value.get(i + 1));
  return { header: `*${count}\r\n`, items, at: 0 };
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

function contentsOf(table: LuaTable, withValues: boolean): readonly Value[] {
  const items: Value[] = [];
  for (let entry = table.next(undefined); entry; entry = table.next(entry[0])) {
    items.push(entry[0]);
    if (withValues) items.push(entry[1]);
  }
  return items;
}

function integer(value: number): string {
  return `:${integerOf(value)}\r\n`;
}
