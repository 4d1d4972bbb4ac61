/** Converts the replies of commands to Lua values in both protocol versions, by Redis's rules. */
import { chained, ITEMS_PER_PIECE, type Paced } from '../../base/paced.js';
import { LuaTable, type Value } from '../lua/values.js';
import { doubleText } from '../resp/doubles.js';
import { isList, type Protocol, type Reply } from '../resp/replies.js';
import { textOf } from './program.js';

/** Copying this many bytes counts as one item. */
const ITEM_BYTES = 1024;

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

/** Works like `luaValue`, for a reply of any size. */
export function luaValuePaced(reply: Reply, own: Protocol): Paced<Value> {
  return new PacedConversion(own).value(reply);
}

export function* textsOf(strings: readonly Uint8Array[]): Paced<string[]> {
  const texts: string[] = [];
  let items = 0;
  for (const bytes of strings) {
    texts.push(textOf(bytes));
    for (items += 1 + bytes.length / ITEM_BYTES; items >= ITEMS_PER_PIECE; items = 0) yield;
  }
  return texts;
}

class PacedConversion {
  private readonly own: Protocol;
  /** The work since the last pause. */
  private items = 0;

  constructor(own: Protocol) {
    this.own = own;
  }

  *value(reply: Reply): Paced<Value> {
    const { own } = this;
    if (typeof reply !== 'object' || reply === null || reply instanceof Uint8Array) return luaValue(reply, own);
    if (isList(reply)) return yield* this.table('array', reply);
    switch (reply.type) {
      case 'large':
        if (reply.listing === undefined) return yield* this.value(yield* reply.inPieces());
        return yield* this.table(reply.listing.of, yield* reply.listing.strings());
      case 'packed':
        return yield* this.table('array', reply.strings.toViews());
      case 'set':
        return yield* this.table('set', reply.items);
      case 'pairs':
        return yield* this.table('array', own === 2 ? chained(reply.entries) : reply.entries);
      case 'map':
        return yield* this.table('map', own === 2 && reply.isNested ? reply.entries : chained(reply.entries));
      default:
        return luaValue(reply, own);
    }
  }

  /** @param replies The keys and values of a map alternate. */
  private *table(of: 'map' | 'set' | 'array', replies: Iterable<Reply>): Paced<LuaTable> {
    const isArray = of === 'array' || this.own === 2;
    const table = new LuaTable();
    let key: Value;
    let count = 0;
    for (const reply of replies) {
      const value = reply instanceof Uint8Array ? textOf(reply) : yield* this.value(reply);
      if (isArray) table.items.push(value);
      else if (of === 'set') table.set(value, true);
      else if (count++ % 2 === 0) key = value;
      else table.set(key, value);
      this.items += typeof value === 'string' ? 1 + value.length / ITEM_BYTES : 1;
      for (; this.items >= ITEMS_PER_PIECE; this.items = 0) yield;
    }
    return isArray ? table : LuaTable.of({ [of]: table });
  }
}
