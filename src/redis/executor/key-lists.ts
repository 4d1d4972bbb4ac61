/**
 * Implements KEYS in scripts. Scanning all keys takes many event-loop iterations, and a script has only one. A script
 * that requests a list that was not sent with it therefore gets an empty one, and its only result is the patterns that
 * it requested. The sending node builds those lists and sends the script again with them.
 */
import { fromLatin1, toHex } from '../../base/bytes.js';
import { literalPrefix, matchesGlob } from '../../base/glob.js';
import { LargeMap } from '../../base/large-map.js';
import { LIMITS } from '../../base/limits.js';
import { forEachPaced, type Paced } from '../../base/paced.js';
import { mayUseKey } from '../../core/cluster/users/users.js';
import { databaseOf, nameOf } from '../../protocol/databases.js';
import type { TransactionOverlay } from '../../core/store/overlay/transaction-overlay.js';
import { CommandError } from '../definition/command.js';
import { type KeyList, type ScriptScope, textOf } from '../program/program.js';

export type KeyListRequest = Omit<KeyList, 'names'>;

/** The maximum number of patterns per run, since every key in the database is matched against all of them. */
const MAX_PATTERNS = 256;
/** The prefix of a request for key lists. */
const REQUEST_PREFIX = '-ERR the script has to come with lists of keys:';

const listIdOf = ({ database, pattern }: KeyListRequest): string => `${database}:${toHex(pattern)}`;

/** The key lists of one run of a script. */
export class KeyLists {
  private readonly scope: ScriptScope;
  private readonly overlay: TransactionOverlay;
  private readonly lists: ReadonlyMap<string, KeyList>;
  private readonly wanted = new Set<string>();

  constructor(scope: ScriptScope, overlay: TransactionOverlay) {
    this.scope = scope;
    this.overlay = overlay;
    this.lists = new Map(scope.lists?.map((list) => [listIdOf(list), list]));
  }

  /** The result that replaces the script's reply, or undefined if the script got every list that it requested. */
  get encodedReply(): Uint8Array | undefined {
    return this.wanted.size === 0 ? undefined : fromLatin1(`${REQUEST_PREFIX} ${[...this.wanted].join(' ')}\r\n`);
  }

  /**
   * Returns the listed keys, corrected by what the overlay knows.
   * @param onWork Called with the number of names examined.
   */
  *find(request: KeyListRequest, onWork: (names: number) => void): Paced<readonly Uint8Array[]> {
    const list = this.lists.get(listIdOf(request));
    if (list === undefined) {
      if (this.wanted.size < MAX_PATTERNS) this.wanted.add(listIdOf(request));
      return [];
    }
    onWork(list.names.length + this.overlay.keyCount);
    const names = new LargeMap<Uint8Array | undefined>();
    yield* forEachPaced(list.names, (name) => names.set(textOf(name), name));
    yield* forEachPaced(this.overlay.knownKeys(), ({ key, exists }) => {
      const name = nameOf(key);
      if (databaseOf(key) !== list.database || !matchesGlob(list.pattern, name)) return;
      names.set(textOf(name), exists && mayUseKey(this.scope, name) ? name : undefined);
    });
    const found: Uint8Array[] = [];
    yield* forEachPaced(names.values(), (name) => name && found.push(name));
    return found;
  }
}

/** Returns the lists that a script requested, or undefined if `encodedReply` is its real reply. */
export function requestedLists(encodedReply: Uint8Array): readonly KeyListRequest[] | undefined {
  if (
    encodedReply[0] !== REQUEST_PREFIX.charCodeAt(0) ||
    textOf(encodedReply.subarray(0, REQUEST_PREFIX.length)) !== REQUEST_PREFIX
  )
    return undefined;
  const listIds = textOf(encodedReply.subarray(REQUEST_PREFIX.length)).matchAll(/ (\d|1[0-5]):([\da-f]*)/g);
  return Array.from(listIds, ([, database, hex = '']) => ({
    database: Number(database),
    pattern: Buffer.from(hex, 'hex'),
  })).slice(0, MAX_PATTERNS);
}

/**
 * Returns the existing lists plus the wanted ones, with one pass through each database.
 * @param scanNames Yields the key names that the client may see.
 * @throws CommandError if the lists are too large.
 */
export async function buildLists(
  before: readonly KeyList[],
  wanted: readonly KeyListRequest[],
  scanNames: (database: number, prefix: Uint8Array) => AsyncIterable<Uint8Array>,
): Promise<readonly KeyList[]> {
  const lists = wanted.map((list) => ({ ...list, names: new Array<Uint8Array>() }));
  const maxBytes = LIMITS.maxAtomicBytes;
  let count = before.reduce((sum, { names }) => sum + names.length, 0);
  let bytes = before.reduce((all, { names }) => names.reduce((sum, { length }) => sum + length, all), count);
  for (const database of new Set(lists.map((list) => list.database))) {
    const own = lists.filter((list) => list.database === database);
    const prefix = own.map(({ pattern }) => literalPrefix(pattern)).reduce(commonPrefix);
    for await (const name of scanNames(database, prefix)) {
      for (const { pattern, names } of own) {
        if (!matchesGlob(pattern, name)) continue;
        names.push(name);
        count++;
        bytes += name.length + 1;
      }
      if (bytes > maxBytes || count > LIMITS.maxAtomicItems) {
        const limit = bytes > maxBytes ? `${maxBytes} bytes of key names` : `${LIMITS.maxAtomicItems} keys`;
        throw new CommandError(
          `ERR KEYS in the script matches more than ${limit}; nothing was changed: use SCAN outside the script`,
        );
      }
    }
  }
  return [...before, ...lists];
}

function commonPrefix(a: Uint8Array, b: Uint8Array): Uint8Array {
  const end = a.findIndex((byte, i) => b[i] !== byte);
  return end < 0 ? a : a.subarray(0, end);
}
