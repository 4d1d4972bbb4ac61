/** Presents whole databases to a staged program: the stored keys, corrected by its overlay. */
import { EMPTY_BYTES, fromLatin1, toLatin1 } from '../../base/bytes.js';
import { matchesGlob } from '../../base/glob.js';
import { LargeMap } from '../../base/large-map.js';
import { LIMITS } from '../../base/limits.js';
import { forEachPaced, ITEMS_PER_SLICE, type Paced } from '../../base/paced.js';
import { hashTagOf, slotOf, type SlotRange } from '../../base/slots.js';
import { mayUseKey } from '../../core/cluster/users/users.js';
import type {
  DatabasePart,
  LockedDatabases,
  NamesQuery,
  NumberedPage,
} from '../../core/store/overlay/locked-databases.js';
import type { KnownKey, TransactionOverlay } from '../../core/store/overlay/transaction-overlay.js';
import { DATABASES, databaseOf, isInDatabase, keyIn, nameOf } from '../../protocol/databases.js';
import type { ScanEntry } from '../../protocol/replies.js';
import { ALWAYS } from '../../protocol/requests.js';
import type { ClientScope } from '../program/client-scope.js';
import { isError, type Reply } from '../resp/replies.js';
import type { DatabaseView, PageRequest } from '../spec/database-view.js';
import { LimitExceeded, type Meter } from './meter.js';

const MATCH_ALL = fromLatin1('*');
const LAST_PAGE: NumberedPage = { entries: [], next: 0 };
/** A swap uses two keys for each name. */
const MAX_SWAPPED_NAMES = LIMITS.maxAtomicItems / 2;
const MAX_SPARE_TAG_BYTES = LIMITS.maxKeyBytes / 2;

export interface OverlayDatabasesDeps extends Pick<DatabaseView, 'database' | 'client' | 'isScript'> {
  readonly overlay: TransactionOverlay;
  readonly stored: LockedDatabases;
  readonly meter: Meter;
  readonly random: () => number;
  /** Announces keys, and pauses if that lets them arrive. */
  prefetch(keys: Iterable<Uint8Array>): Paced<void>;
  /** Runs the command that swaps the first two keys. */
  swapKeys(keys: readonly Buffer[]): Paced<Reply>;
}

export class OverlayDatabases implements DatabaseView {
  readonly database: number;
  readonly client: ClientScope;
  readonly isScript: boolean;
  private readonly deps: OverlayDatabasesDeps;

  constructor(deps: OverlayDatabasesDeps) {
    this.deps = deps;
    this.database = deps.database;
    this.client = deps.client;
    this.isScript = deps.isScript;
  }

  *counts(database: number): Paced<readonly number[]> {
    const { overlay, stored } = this.deps;
    const part = { database, within: this.client.slots?.own };
    const found = yield* this.fetched(part, () => stored.counts(part), []);
    const counts = Array.from({ length: DATABASES }, (_, each) => (overlay.isCleared(each) ? 0 : (found[each] ?? 0)));
    yield* this.forEachKnown(part, ({ key, exists, wasStored }) => {
      counts[databaseOf(key)]! += Number(exists) - Number(wasStored);
    });
    // A key that has been counted may expire before it is locked.
    return counts.map((count) => Math.max(0, count));
  }

  forEachName(pattern: Uint8Array, visit: (name: Uint8Array) => void): Paced<void> {
    const query = {
      database: this.database,
      within: this.client.slots?.listed,
      pattern,
      prefixes: this.client.prefixes,
    };
    return this.forEachKey(query, (key) => this.isVisible(key) && visit(nameOf(key)));
  }

  page(request: PageRequest): Paced<NumberedPage> {
    return this.pageOf({ database: this.database, within: this.client.slots?.scanned }, request);
  }

  *randomName(): Paced<Uint8Array | null> {
    const { stored, random } = this.deps;
    const part = { database: this.database, within: this.client.slots?.own };
    for (const start of [stored.randomCursor(part, random) ?? 0, 0]) {
      let from = start;
      do {
        const { entries, next } = yield* this.pageOf(part, { from, prefix: EMPTY_BYTES, limit: 1 });
        if (entries.length > 0) return entries[Math.floor(random() * entries.length)]!.key;
        from = next;
      } while (from !== 0);
    }
    return null;
  }

  *flush(database: number): Paced<void> {
    const { overlay, stored, meter } = this.deps;
    stored.lock({ database });
    if (yield* overlay.tryClear(database)) return;
    const keys: Uint8Array[] = [];
    yield* this.forEachKey({ database, pattern: MATCH_ALL }, (key) => keys.push(key));
    yield* this.deps.prefetch(keys);
    yield* forEachPaced(keys, (key) => {
      overlay.execute({ type: 'delete', key, condition: ALWAYS });
      meter.onBytes(0, 0);
    });
  }

  *swap(first: number, second: number): Paced<void> {
    const { overlay, meter, random } = this.deps;
    const names = yield* this.namesToSwap([first, second]);
    const keysOf = (name: string): Buffer[] =>
      [first, second].map((each) => Buffer.from(keyIn(each, fromLatin1(name))));
    const unique = `${random()}:${random()}`;
    yield* this.deps.prefetch(keysOfAll(names, keysOf));
    for (const [i, name] of names.entries()) {
      // A collection moves without a copy within its hash slot.
      const tag = toLatin1(hashTagOf(fromLatin1(name)) ?? fromLatin1(name)).slice(0, MAX_SPARE_TAG_BYTES);
      const spare = Buffer.from(keyIn(first, fromLatin1(`{${tag}}:spare:${unique}:${i}`)));
      const reply = yield* this.deps.swapKeys([...keysOf(name), spare]);
      // The remaining names of a run that has guessed find further misses.
      if (isError(reply) && overlay.remote?.isGuessing() !== true)
        throw new LimitExceeded(`SWAPDB cannot move the key "${Buffer.from(name, 'latin1').toString().slice(0, 200)}"`);
      if (meter.isPauseDue === true) yield;
    }
  }

  /** Refuses by the counts, so that a large database is not listed in vain. */
  private *namesToSwap(databases: readonly number[]): Paced<readonly string[]> {
    const requireFew = (count: number): void => {
      if (count > MAX_SWAPPED_NAMES)
        throw new LimitExceeded(`SWAPDB swaps at most ${MAX_SWAPPED_NAMES} key names: switch databases with SELECT`);
    };
    for (const database of databases) requireFew((yield* this.counts(database))[database]!);
    const seen = new LargeMap<true>();
    const names: string[] = [];
    for (const database of databases) {
      yield* this.forEachKey({ database, pattern: MATCH_ALL, invalidates: true }, (key) => {
        const name = toLatin1(nameOf(key));
        if (seen.has(name)) return;
        seen.set(name, true);
        requireFew(names.push(name));
      });
    }
    return names;
  }

  private *forEachKey(query: NamesQuery, visit: (key: Uint8Array) => unknown): Paced<void> {
    const { overlay, stored, meter } = this.deps;
    const keys = yield* this.fetched(query, () => stored.keys(query), []);
    let count = 0;
    yield* forEachPaced(keys, (key) => {
      if (++count % ITEMS_PER_SLICE === 0) meter.onBytes(0, ITEMS_PER_SLICE);
      if (overlay.knownKey(key) === undefined) visit(key);
    });
    yield* this.forEachKnown(
      query,
      ({ key, exists }) => exists && matchesGlob(query.pattern, nameOf(key)) && visit(key),
    );
  }

  /** The keys that the unit has created have no position in the store's order, so the first page has them all. */
  private *pageOf(part: DatabasePart, request: PageRequest): Paced<NumberedPage> {
    const { overlay, stored } = this.deps;
    const page = yield* this.fetched(part, () => stored.page({ ...part, ...request }), LAST_PAGE);
    const entries: ScanEntry[] = [];
    const add = (entry: ScanEntry | undefined): void => {
      if (entry !== undefined && this.isVisible(entry.key)) entries.push({ ...entry, key: nameOf(entry.key) });
    };
    yield* forEachPaced(page.entries, (entry) => {
      const known = overlay.knownKey(entry.key);
      add(known === undefined ? entry : known.entry());
    });
    if (request.from === 0 || overlay.isCleared(part.database))
      yield* this.forEachKnown(part, (known) => !known.wasStored && add(known.entry()));
    return { entries, next: page.next };
  }

  /** Returns an answer about the stored keys, or `none` if no stored key counts, or if the run must be repeated. */
  private *fetched<Answer>(part: DatabasePart, get: () => Answer | undefined, none: Answer): Paced<Answer> {
    const { overlay, stored } = this.deps;
    if (part.within?.length === 0 || overlay.isCleared(part.database)) return none;
    if (get() === undefined) yield;
    const answer = get();
    if (answer === undefined) stored.onUnanswered();
    return answer ?? none;
  }

  private forEachKnown({ database, within }: DatabasePart, visit: (known: KnownKey) => unknown): Paced<void> {
    const { overlay, meter } = this.deps;
    meter.onBytes(0, overlay.keyCount);
    return forEachPaced(
      overlay.knownKeys(),
      (known) => isInDatabase(known.key, database) && isWithin(known.key, within) && visit(known),
    );
  }

  private isVisible(key: Uint8Array): boolean {
    return mayUseKey(this.client, nameOf(key));
  }
}

function* keysOfAll(names: readonly string[], keysOf: (name: string) => readonly Buffer[]): Generator<Buffer, void> {
  for (const name of names) yield* keysOf(name);
}

function isWithin(key: Uint8Array, within: readonly SlotRange[] | undefined): boolean {
  if (within === undefined) return true;
  const slot = slotOf(key);
  return within.some(({ first, last }) => first <= slot && slot <= last);
}
