/** Reads the databases of a store for a staged program, at once and so without locks. */
import { assert } from '../../src/base/assert.js';
import { EMPTY_BYTES } from '../../src/base/bytes.js';
import { literalPrefix, matchesGlob } from '../../src/base/glob.js';
import type { LockedDatabases } from '../../src/core/store/overlay/locked-databases.js';
import type { KvStore } from '../../src/core/store/store.js';
import { keyIn, nameOf } from '../../src/protocol/databases.js';
import type { ScanEntry } from '../../src/protocol/replies.js';

/** Its first page of a scan has all keys. */
export function databasesOf(store: KvStore, nowMs: number): LockedDatabases {
  function entries(database: number, prefix: Uint8Array): readonly ScanEntry[] {
    const all: ScanEntry[] = [];
    const request = { type: 'scan', prefix: keyIn(database, prefix), limit: 1_000, withValues: false } as const;
    let cursor: Uint8Array = EMPTY_BYTES;
    do {
      const page = store.read({ ...request, withHashes: true, cursor }, nowMs);
      assert(page.type === 'scan', 'a scan is answered with a page');
      all.push(...page.entries);
      cursor = page.cursor;
    } while (cursor.length > 0);
    return all;
  }
  return {
    lock: () => undefined,
    counts() {
      const reply = store.read({ type: 'count' }, nowMs);
      assert(reply.type === 'count', 'a count is answered with numbers');
      return [reply.keys, ...(reply.otherDbKeys ?? [])];
    },
    keys: ({ database, pattern }) =>
      entries(database, literalPrefix(pattern)).flatMap(({ key }) => (matchesGlob(pattern, nameOf(key)) ? [key] : [])),
    page: ({ database, prefix }) => ({ entries: entries(database, prefix), next: 0 }),
    randomCursor: () => 0,
    onUnanswered: () => assert(false, 'every query is answered at once'),
  };
}
