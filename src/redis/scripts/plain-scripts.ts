/**
 * Detects scripts whose source shows that they use only their declared keys, because every call has the form
 * `redis.call('GET', KEYS[1])`. The connection's commands for other keys may overtake such a script. Any other script
 * may build key names, and so stays ordered with all commands.
 */
import type { Command } from '../definition/command.js';
import { textOf } from '../program/program.js';

/**
 * Matches every occurrence of `redis` or `server`, along with the command and the following character if its first argument is a
 * declared key.
 */
const REDIS_USAGE =
  /\b(?:redis|server)\b(?:\s*\.\s*(?:p?call\s*\(\s*(['"])(\w+)\1\s*,\s*KEYS\s*\[\s*\d+\s*\]\s*([,)])|(?:status|error)_reply\b|sha1hex\b|log\b|LOG_))?/g;
/** Matches the ways in which a script can reach `redis` without naming it. */
const INDIRECT_ACCESS = /\b(?:_G|load\w*|[gs]etfenv)\b/;

export class PlainScripts {
  private readonly table: ReadonlyMap<string, Command>;
  private readonly known = new WeakMap<Uint8Array, boolean>();

  /** @param table The commands that scripts may call. */
  constructor(table: ReadonlyMap<string, Command>) {
    this.table = table;
  }

  /** @param text The script's source. The result is cached for as long as this buffer is alive. */
  has(text: Uint8Array): boolean {
    let isPlain = this.known.get(text);
    if (isPlain === undefined) {
      isPlain = this.isPlain(textOf(text));
      this.known.set(text, isPlain);
    }
    return isPlain;
  }

  private isPlain(text: string): boolean {
    if (INDIRECT_ACCESS.test(text)) return false;
    for (const [use, , name, end] of text.matchAll(REDIS_USAGE)) {
      if (use === 'redis' || use === 'server') return false;
      if (name === undefined) continue;
      const command = this.table.get(name.toLowerCase());
      if (command === undefined || mayUseUnlistedKeys(command)) return false;
      const [first, last] = command.keys;
      // Some commands would treat the following argument as another key.
      if (first !== 1 || (last !== 1 && end !== ')')) return false;
    }
    // Any other mention of KEYS may assign to the table or shadow it.
    return !/\bKEYS\b/.test(text.replaceAll(REDIS_USAGE, ''));
  }
}

/** Returns whether the command's options can name further keys, as in ZUNIONSTORE, MOVE or SORT with BY. */
function mayUseUnlistedKeys({ findKeys, keysOf, buildsKeys }: Command): boolean {
  return findKeys !== undefined || keysOf !== undefined || buildsKeys !== undefined;
}
