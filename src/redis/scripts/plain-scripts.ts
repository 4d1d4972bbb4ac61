/**
 * Scripts of which their text says that they use no other keys than those that they declare: every call in them is written `redis.call('GET', KEYS[1])`.
 * They let the commands of their connection for other keys go by. Any other may build keys, and so keeps its place among all.
 */
import type { Command } from '../exec/command.js';
import { textOf } from './program.js';

/** `redis` wherever it stands, with the command and what follows where that is a declared key. */
const USE =
  /\bredis\b(?:\s*\.\s*(?:p?call\s*\(\s*(['"])(\w+)\1\s*,\s*KEYS\s*\[\s*\d+\s*\]\s*([,)])|(?:status|error)_reply\b|sha1hex\b|log\b|LOG_))?/g;
/** By which a script comes to `redis` without the word. */
const DETOURS = /\b(?:_G|load\w*|[gs]etfenv)\b/;

export class PlainScripts {
  private readonly table: ReadonlyMap<string, Command>;
  private readonly known = new WeakMap<Uint8Array, boolean>();

  /** @param table the commands that scripts may call */
  constructor(table: ReadonlyMap<string, Command>) {
    this.table = table;
  }

  /** @param text what is found out is remembered as long as it is kept */
  has(text: Uint8Array): boolean {
    let isPlain = this.known.get(text);
    if (isPlain === undefined) {
      isPlain = this.isPlain(textOf(text));
      this.known.set(text, isPlain);
    }
    return isPlain;
  }

  private isPlain(text: string): boolean {
    if (DETOURS.test(text)) return false;
    for (const [use, , name, end] of text.matchAll(USE)) {
      if (use === 'redis') return false;
      if (name === undefined) continue;
      const command = this.table.get(name.toLowerCase());
      if (command === undefined || mayUseUnlistedKeys(command)) return false;
      const [first, last] = command.keys;
      // Some commands would take what follows for another key.
      if (first !== 1 || (last !== 1 && end !== ')')) return false;
    }
    // Any other mention of KEYS may assign to the table or shadow it.
    return !/\bKEYS\b/.test(text.replaceAll(USE, ''));
  }
}

/** Whether options of the command can name more keys, as in ZUNIONSTORE, MOVE or SORT with BY. */
function mayUseUnlistedKeys({ findKeys, keysOf, buildsKeys }: Command): boolean {
  return findKeys !== undefined || keysOf !== undefined || buildsKeys !== undefined;
}
