/** Converts the replies of commands to Lua values in both protocol versions, by Redis's rules. */
import { chained, finished, ITEMS_PER_SLICE, type Paced } from '../../base/paced.js';
import { viewsOf } from '../../base/packed-strings.js';
import { bytesOf } from '../../protocol/replies.js';
import { LuaTable, type Value } from '../lua/values.js';
import { textOf } from '../program/program.js';
import { doubleText } from '../resp/doubles.js';
import { isList, type Protocol, type Reply } from '../resp/replies.js';

/** Copying this many bytes counts as one item. */
const ITEM_BYTES = 1024;

/**
 * Converts a command's reply into the value that the script sees.
 * @param scriptProtocol The protocol version that the script has chosen.
 */
export function luaValue(reply: Reply, scriptProtocol: Protocol): Value {
  if (reply === null) return scriptProtocol === 3 ? undefined : false;
  if (typeof reply === 'number') return reply;
  if (typeof reply === 'bigint') return Number(reply);
  if (typeof reply === 'string') return Buffer.from(reply).toString('latin1');
  return reply instanceof Uint8Array ? textOf(reply) : compositeValue(reply, scriptProtocol);
}

/** This is a separate function so that plain replies do not pay for allocating its closures. */
function compositeValue(reply: Exclude<Extract<Reply, object>, Uint8Array>, scriptProtocol: Protocol): Value {
  const list = (items: readonly Reply[]): LuaTable => new LuaTable(items.map((item) => luaValue(item, scriptProtocol)));
  if (isList(reply)) return list(reply);
  switch (reply.type) {
    case 'status':
      return LuaTable.of({ ok: reply.text });
    case 'double':
      return scriptProtocol === 2 ? (reply.text ?? doubleText(reply.value)) : LuaTable.of({ double: reply.value });
    case 'error':
      return LuaTable.of({ err: Buffer.from(reply.text).toString('latin1') });
    case 'map': {
      if (scriptProtocol === 2) return list(reply.isNested ? reply.entries : reply.entries.flat());
      const map = new LuaTable();
      for (const [key, value] of reply.entries) map.set(luaValue(key, scriptProtocol), luaValue(value, scriptProtocol));
      return LuaTable.of({ map });
    }
    case 'packed':
      return scriptProtocol === 2 ? list(viewsOf(reply.strings)) : finished(luaValuePaced(reply, scriptProtocol));
    case 'pairs':
      return list(scriptProtocol === 2 ? reply.entries.flat() : reply.entries);
    case 'set': {
      if (scriptProtocol === 2) return list(reply.items);
      const set = new LuaTable();
      for (const item of reply.items) set.set(luaValue(item, scriptProtocol), true);
      return LuaTable.of({ set });
    }
    case 'text': {
      const text = Buffer.from(reply.text).toString('latin1');
      return scriptProtocol === 2
        ? text
        : LuaTable.of({ verbatim_string: LuaTable.of({ string: text, format: 'txt' }) });
    }
    case 'pinned': {
      const text = reply.value.parts.map((part) => textOf(bytesOf(part))).join('');
      reply.value.release();
      return text;
    }
    case 'large':
      return luaValue(reply.whole(), scriptProtocol);
    case 'by-protocol':
      return luaValue(reply[scriptProtocol], scriptProtocol);
    case 'bulks':
    case 'encoded':
      throw new Error('a script cannot call another script');
    case 'null-array':
      return scriptProtocol === 3 ? undefined : false;
    default:
      return undefined;
  }
}

/** Works like `luaValue`, for a reply of any size. */
export function luaValuePaced(reply: Reply, scriptProtocol: Protocol): Paced<Value> {
  return new PacedConversion(scriptProtocol).value(reply);
}

export function* textsOf(strings: readonly Uint8Array[]): Paced<string[]> {
  const texts: string[] = [];
  let items = 0;
  for (const bytes of strings) {
    texts.push(textOf(bytes));
    for (items += 1 + bytes.length / ITEM_BYTES; items >= ITEMS_PER_SLICE; items = 0) yield;
  }
  return texts;
}

class PacedConversion {
  private readonly scriptProtocol: Protocol;
  /** The work since the last pause. */
  private items = 0;

  constructor(scriptProtocol: Protocol) {
    this.scriptProtocol = scriptProtocol;
  }

  *value(reply: Reply): Paced<Value> {
    const { scriptProtocol } = this;
    if (typeof reply !== 'object' || reply === null || reply instanceof Uint8Array)
      return luaValue(reply, scriptProtocol);
    if (isList(reply)) return yield* this.table('array', reply);
    switch (reply.type) {
      case 'large':
        if (reply.listing === undefined) return yield* this.value(yield* reply.inPieces());
        return yield* this.table(reply.listing.of, yield* reply.listing.strings());
      case 'by-protocol':
        return yield* this.value(reply[scriptProtocol]);
      case 'packed':
        return yield* this.table(reply.of ?? 'array', viewsOf(reply.strings));
      case 'set':
        return yield* this.table('set', reply.items);
      case 'pairs':
        return yield* this.table('array', scriptProtocol === 2 ? chained(reply.entries) : reply.entries);
      case 'map':
        return yield* this.table(
          'map',
          scriptProtocol === 2 && reply.isNested ? reply.entries : chained(reply.entries),
        );
      default:
        return luaValue(reply, scriptProtocol);
    }
  }

  /** @param replies The keys and values of a map alternate. */
  private *table(of: 'map' | 'set' | 'array', replies: Iterable<Reply>): Paced<LuaTable> {
    const isArray = of === 'array' || this.scriptProtocol === 2;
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
      for (; this.items >= ITEMS_PER_SLICE; this.items = 0) yield;
    }
    return isArray ? table : LuaTable.of({ [of]: table });
  }
}
