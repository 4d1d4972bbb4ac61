/**
 * KEYS in a script. To go through all keys takes many turns, and a script has one. So a script that asks for a list which has not come with it is given an
 * empty one, and leaves nothing behind but the patterns that it has asked for; whoever has sent it makes the lists, and sends it again with them.
 */
import { fromLatin1, toHex } from '../../base/bytes.js';
import { LIMITS } from '../../base/limits.js';
import { mayUseKey } from '../../cluster/users/users.js';
import { databaseOf, nameOf } from '../../store/databases.js';
import type { TransactionOverlay } from '../../store/overlay/transaction-overlay.js';
import { CommandError } from '../exec/command.js';
import { literalPrefix, matchesGlob } from '../../base/glob.js';
import { type KeyList, type ScriptScope, textOf } from './program.js';

export type WantedList = Omit<KeyList, 'names'>;

/** Of one run: each name in the database is held against all of them. */
const MOST_WANTED = 256;
/** An error as any other, for a node that does not know it. */
const WANTED = '-ERR the script has to come with lists of keys:';

const titleOf = ({ database, pattern }: WantedList): string => `${database}:${toHex(pattern)}`;

/** Those of one run of a script. */
export class KeyLists {
  private readonly scope: ScriptScope;
  private readonly draft: TransactionOverlay;
  private readonly lists: ReadonlyMap<string, KeyList>;
  private readonly wanted = new Set<string>();

  constructor(scope: ScriptScope, draft: TransactionOverlay) {
    this.scope = scope;
    this.draft = draft;
    this.lists = new Map(scope.lists?.map((list) => [titleOf(list), list]));
  }

  /** What is told in place of the script's reply; undefined: it has had all that it asked for. */
  get encodedReply(): Uint8Array | undefined {
    return this.wanted.size === 0 ? undefined : fromLatin1(`${WANTED} ${[...this.wanted].join(' ')}\r\n`);
  }

  /** As they were listed, with what the draft knows better. @param onWork is told how many names were looked at */
  find(asked: WantedList, onWork: (names: number) => void): readonly Uint8Array[] {
    const list = this.lists.get(titleOf(asked));
    if (list === undefined) {
      if (this.wanted.size < MOST_WANTED) this.wanted.add(titleOf(asked));
      return [];
    }
    const names = new Map(list.names.map((name) => [textOf(name), name]));
    let count = names.size;
    for (const { key, exists } of this.draft.knownKeys()) {
      count++;
      const name = nameOf(key);
      if (databaseOf(key) !== list.database || !matchesGlob(list.pattern, name)) continue;
      if (exists && mayUseKey(this.scope, name)) names.set(textOf(name), name);
      else names.delete(textOf(name));
    }
    onWork(count);
    return [...names.values()];
  }
}

/** Undefined: it is the script's reply. */
export function wantedLists(encodedReply: Uint8Array): readonly WantedList[] | undefined {
  if (encodedReply[0] !== WANTED.charCodeAt(0) || textOf(encodedReply.subarray(0, WANTED.length)) !== WANTED)
    return undefined;
  const titles = textOf(encodedReply.subarray(WANTED.length)).matchAll(/ (\d|1[0-5]):([\da-f]*)/g);
  return Array.from(titles, ([, database, hex = '']) => ({
    database: Number(database),
    pattern: Buffer.from(hex, 'hex'),
  })).slice(0, MOST_WANTED);
}

/**
 * Those that there are, and the wanted ones, by one pass through each database.
 * @param namesIn those that the client may know. @throws CommandError
 */
export async function makeLists(
  before: readonly KeyList[],
  wanted: readonly WantedList[],
  namesIn: (database: number, prefix: Uint8Array) => AsyncIterable<Uint8Array>,
): Promise<readonly KeyList[]> {
  const lists = wanted.map((list) => ({ ...list, names: new Array<Uint8Array>() }));
  let bytes = before.flatMap(({ names }) => names).reduce((sum, { length }) => sum + length + 1, 0);
  for (const database of new Set(lists.map((list) => list.database))) {
    const own = lists.filter((list) => list.database === database);
    const prefix = own.map(({ pattern }) => literalPrefix(pattern)).reduce(commonBeginning);
    for await (const name of namesIn(database, prefix)) {
      for (const { pattern, names } of own) {
        if (!matchesGlob(pattern, name)) continue;
        names.push(name);
        bytes += name.length + 1;
      }
      if (bytes > LIMITS.maxScriptListBytes) {
        const most = `more than ${LIMITS.maxScriptListBytes} bytes of key names`;
        throw new CommandError(
          `ERR KEYS in the script matches ${most}; nothing was changed: use SCAN outside the script`,
        );
      }
    }
  }
  return [...before, ...lists];
}

function commonBeginning(a: Uint8Array, b: Uint8Array): Uint8Array {
  const end = a.findIndex((byte, i) => b[i] !== byte);
  return end < 0 ? a : a.subarray(0, end);
}
