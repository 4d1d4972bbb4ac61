/**
 * Holds what one attempt of a transaction has read from its partitions, and presents it to the overlay. Programs cannot
 * wait, so a read of something that is not here is noted and answered provisionally: a key or member counts as missing,
 * and any other read fails its command. One run thus finds many reads, which are fetched together. The run is valid only if
 * all its guesses turn out right.
 */
import { fromLatin1, toLatin1 } from '../../base/bytes.js';
import { DcacheError } from '../../base/errors.js';
import { LargeMap } from '../../base/large-map.js';
import { LIMITS } from '../../base/limits.js';
import { Prng } from '../../base/prng.js';
import { THRESHOLDS } from '../../base/thresholds.js';
import type { Collection } from '../../protocol/collection.js';
import { PAGE_FIELD, pageTagOf } from '../../core/store/collections/bucket-tables.js';
import { type Field, FieldCursor, fieldsIn } from '../../protocol/fields.js';
import { encodeNamedFields, decodeNamedFields } from '../../core/store/collections/hash-answers.js';
import { partOf } from '../../core/store/operations/get.js';
import type { ReadKey, RemoteKeys } from '../../core/store/overlay/overlay-key.js';
import { type ReadReply, rejected } from '../../protocol/replies.js';
import type { GetRequest, KeyRequest } from '../../protocol/requests.js';
import { isMemberField } from '../../core/types/sorted-set.js';
import { GROUPS_FIELD } from '../../core/types/stream.js';
import { type KeySnapshot, fullRead } from './key-snapshots.js';

const MISSING_KEY: Extract<ReadReply, { readonly type: 'inspect' }> = {
  type: 'inspect',
  found: false,
  version: 0,
  valueBytes: 0,
  ttlMs: null,
  expiresAtMs: null,
};
const NOT_FETCHED = rejected('OVERLOADED', 'the value has not been fetched yet');
const MAX_FULL_FETCH_BYTES = LIMITS.maxTransactionBytes;
/** A range of a larger collection takes three round trips and runs for each branch, so a long one counts as too large. */
const MAX_ROUND_TRIPS = 128;
/** Pages are fetched unasked only if they are this small on average. */
const SMALL_PAGE_BYTES = 1024;
/** This many scans of a collection cost less than its index. */
const MAX_SCANS = 16;

/** Its maps are created on demand, because most keys are small strings that need none. */
export class FetchedKey {
  readonly key: Uint8Array;
  readonly snapshot: KeySnapshot;
  protected fullValue: Uint8Array | undefined;
  /** The known fields by name in Latin-1, with undefined for a missing one. */
  protected fields: LargeMap<Field | undefined> | undefined;
  /** The replies to other reads, by `describeRead`. */
  private replies: Map<string, Uint8Array> | undefined;
  protected missedFields: LargeMap<Uint8Array> | undefined;
  protected missedReads: Map<string, GetRequest> | undefined;
  protected roundTrips = 0;
  /** Undefined unless the snapshot is a whole collection that `fields` lacks. */
  private scansLeft: number | undefined;

  constructor(key: Uint8Array, snapshot: KeySnapshot) {
    this.key = key;
    this.snapshot = snapshot;
    if (snapshot.isWhole) this.fullValue = snapshot.content;
    if (snapshot.of === undefined) return;
    if (snapshot.isWhole) this.scansLeft = MAX_SCANS;
    else this.addFields(fieldsIn(snapshot.content));
  }

  get hasMisses(): boolean {
    return (this.missedFields ?? this.missedReads) !== undefined;
  }

  get missCount(): number {
    return (this.missedFields?.size ?? 0) + (this.missedReads?.size ?? 0);
  }

  /** The overlay computes the remaining TTL itself. */
  inspect(): ReadReply {
    const { version, valueBytes, expiresAtMs, of, as, fieldCount, expiredCount = 0 } = this.snapshot;
    if (as !== undefined) return { type: 'inspect', found: true, version, valueBytes, ttlMs: null, expiresAtMs, as };
    if (of === undefined) return { type: 'inspect', found: true, version, valueBytes, ttlMs: null, expiresAtMs };
    return {
      type: 'inspect',
      found: true,
      version,
      valueBytes,
      ttlMs: null,
      expiresAtMs,
      of,
      fieldCount,
      expiredCount,
    };
  }

  /** Returns undefined if the reply is unknown and cannot be guessed. */
  answer(request: GetRequest): Uint8Array | undefined {
    const { hash, range } = request;
    const { fullValue } = this;
    if (hash?.type === 'fields') return this.valuesOf(hash.names);
    if (fullValue !== undefined && hash?.type !== 'page' && hash?.type !== 'any')
      return range === undefined ? fullValue : fullValue.subarray(...partOf(fullValue.length, range));
    const reply = this.replies?.get(describeRead(request));
    if (reply === undefined) (this.missedReads ??= new Map()).set(describeRead(request), request);
    return reply;
  }

  /** @param programs The number of programs that share the attempt. */
  takeReads(programs: number): readonly GetRequest[] {
    const { key, missedFields, missedReads } = this;
    const { of, valueBytes } = this.snapshot;
    const reads = [...(missedReads?.values() ?? [])];
    if (this.roundTrips === MAX_ROUND_TRIPS) throw tooLarge('read');
    if (of !== undefined && missedFields !== undefined && !reads.some(isFullRead)) {
      const isSmall = valueBytes <= Math.min(MAX_FULL_FETCH_BYTES, THRESHOLDS.eagerFetchBytes * 2 ** this.roundTrips++);
      const names = Array.from(missedFields, ([, name]) => name);
      if (programs > 1 && !isSmall) names.push(...this.pagesNear(missedFields, programs).map(fromLatin1));
      reads.push(isSmall ? fullRead(key, of) : { type: 'get', key, hash: { type: 'fields', names, of } });
    }
    this.missedFields = undefined;
    this.missedReads = undefined;
    return reads;
  }

  /** Returns whether the reply only confirms that fields are missing. */
  onReply(request: GetRequest, value: Uint8Array): boolean {
    const { hash } = request;
    if (hash?.type === 'fields') {
      const values = decodeNamedFields(value, hash.names);
      for (const [i, name] of hash.names.entries()) (this.fields ??= new LargeMap()).set(toLatin1(name), values[i]);
      return values.every((each) => each === undefined);
    }
    if (isFullRead(request)) this.fullValue = value;
    else (this.replies ??= new Map()).set(describeRead(request), value);
    if (hash?.type === 'all' || hash?.type === 'some') this.addFields(fieldsIn(value));
    return false;
  }

  /**
   * The programs of a shared attempt consume a list or stream page by page, and each missing page costs a run of them
   * all. Pages are numbered as they are created, so a wanted page is stored if a known one has a higher number.
   */
  private pagesNear(wanted: LargeMap<Uint8Array>, distance: number): readonly string[] {
    const { of, valueBytes, fieldCount } = this.snapshot;
    if ((of !== 'list' && of !== 'stream') || valueBytes > fieldCount * SMALL_PAGE_BYTES) return [];
    let last = 0;
    for (const [text, field] of this.fields ?? []) if (field !== undefined) last = Math.max(last, pageNumberOf(text));
    const missed = Array.from(wanted, ([text]) => pageNumberOf(text)).find((number) => number > 0 && number < last);
    if (missed === undefined) return [];
    return pagesAround(PAGE_FIELD, missed, distance).filter((text) => !wanted.has(text) && !this.fields?.has(text));
  }

  private valuesOf(names: readonly Uint8Array[]): Uint8Array | undefined {
    const { of, content } = this.snapshot;
    if (this.scansLeft !== undefined) {
      if ((this.scansLeft -= names.length) >= 0)
        return encodeNamedFields(names.map((name) => findField(content, name)));
      this.scansLeft = undefined;
      this.addFields(fieldsIn(content));
    }
    let canGuess = true;
    const values: (Field | undefined)[] = [];
    for (const name of names) {
      const text = toLatin1(name);
      values.push(this.fields?.get(text));
      if (this.fullValue !== undefined || this.fields?.has(text) === true) continue;
      (this.missedFields ??= new LargeMap()).set(text, name);
      canGuess &&= mayBeMissing(of, name, text);
    }
    return canGuess ? encodeNamedFields(values) : undefined;
  }

  protected addFields(fields: readonly Field[]): void {
    for (const field of fields) (this.fields ??= new LargeMap()).set(toLatin1(field.name), field);
  }
}

function findField(fields: Uint8Array, name: Uint8Array): Field | undefined {
  const cursor = new FieldCursor(fields);
  return cursor.find(name) ? cursor.field : undefined;
}

/**
 * Returns whether a run can go on without a field. A new page is read before it is written, and is then rightly guessed
 * to be missing. A command that needs a missing page fails, as if there had been no guess.
 */
function mayBeMissing(of: Collection | undefined, name: Uint8Array, text: string): boolean {
  if (of === 'hash' || of === 'set' || pageTagOf(name) !== undefined) return true;
  return of === 'zset' ? isMemberField(name) : text === GROUPS_FIELD;
}

/** Returns 0 unless the field is a page of the collection's main tree. */
function pageNumberOf(text: string): number {
  return (text.startsWith(PAGE_FIELD) && Number(text.slice(PAGE_FIELD.length))) || 0;
}

/** Returns the names of the pages whose numbers are at most `distance` from `center`. */
export function pagesAround(prefix: string, center: number, distance: number): string[] {
  const names: string[] = [];
  for (let number = Math.max(1, center - Math.floor(distance)); number <= center + distance; number++)
    names.push(prefix + number);
  return names;
}

export const describeRead = ({ hash, range }: GetRequest): string => JSON.stringify(hash ?? range ?? null);
export const isFullRead = ({ hash, range }: GetRequest): boolean => (hash ? hash.type === 'all' : range === undefined);

/** The guessing and the retry loop that transactions and staged batches share. They differ in what they fetch ahead. */
export abstract class GuessedKeys<Key extends FetchedKey> {
  /** Whether the current run has been given a wrong answer, or none. */
  isRunInvalid = false;
  protected keysToFetch: Uint8Array[] = [];
  protected incomplete = new Set<Key>();
  /** The absences of the missing keys that are watched, by name in Latin-1. */
  private absences: LargeMap<number> | undefined;

  get hasMisses(): boolean {
    return this.keysToFetch.length + this.incomplete.size > 0;
  }

  /** Runs a program and fetches what it has missed, until a run has guessed right. Any step may throw to give up. */
  async runUntilValid<Result>(
    run: () => Result | Promise<Result>,
    fetch: () => Promise<void>,
    beforeRetry: () => Promise<void>,
  ): Promise<Result> {
    for (; ; await beforeRetry()) {
      this.isRunInvalid = false;
      const result = await run();
      if (this.hasMisses) await fetch();
      if (!this.isRunInvalid) return result;
    }
  }

  /** @param wasGuessed Whether a run may have taken the key for missing without its absence. */
  onAbsence(key: Uint8Array, absence: number, wasGuessed = true): void {
    (this.absences ??= new LargeMap()).set(toLatin1(key), absence);
    this.isRunInvalid ||= wasGuessed;
  }

  /** @param known Undefined for a key that is missing, or is guessed to be. */
  protected answer(known: Key | undefined, request: Parameters<ReadKey>[0]): ReadReply {
    if (known === undefined) {
      const absence = this.absences?.get(toLatin1(request.key));
      return absence === undefined ? MISSING_KEY : { absence, ...MISSING_KEY };
    }
    if (request.type === 'inspect') return known.inspect();
    const value = known.answer(request);
    if (known.hasMisses) this.incomplete.add(known);
    if (value !== undefined) return { type: 'get', value, version: known.snapshot.version };
    this.isRunInvalid = true;
    return NOT_FETCHED;
  }
}

export class FetchedKeys extends GuessedKeys<FetchedKey> {
  /** The keys by name in Latin-1, with undefined for one that is missing or is being fetched. */
  private readonly keys = new Map<string, FetchedKey | undefined>();
  /** The names of the missing keys on which clients are blocked. */
  private awaited: Set<string> | undefined;
  /** Whether a run was answered that no client is blocked on a key that had not been fetched. */
  private hasGuessedConsumers = false;
  private hasReserved = false;

  get size(): number {
    return this.keys.size;
  }

  readonly read: ReadKey = (request) => this.answer(this.want(request.key), request);

  /** Makes the key part of the transaction, and returns it if it is known to exist. */
  want(key: Uint8Array): FetchedKey | undefined {
    const name = toLatin1(key);
    const known = this.keys.get(name);
    if (known !== undefined || this.keys.has(name)) return known;
    this.keys.set(name, undefined);
    this.keysToFetch.push(key);
    return undefined;
  }

  /** Returns an inspect for each new key, and the gets that have missed. All must be answered before the next run. */
  takeReads(programs: number): readonly KeyRequest[] {
    const reads = this.keysToFetch.map((key): KeyRequest => ({ type: 'inspect', key }));
    for (const known of this.incomplete) for (const read of known.takeReads(programs)) reads.push(read);
    this.keysToFetch = [];
    this.incomplete.clear();
    return reads;
  }

  /** For a missing key, it only distinguishes between none and some. */
  consumersOf(key: Uint8Array): number {
    const known = this.want(key);
    this.hasGuessedConsumers ||= known === undefined && this.hasMisses;
    return known?.snapshot.consumers ?? Number(this.awaited?.has(toLatin1(key)) === true);
  }

  reservedMs(key: Uint8Array): number | undefined {
    return this.hasReserved ? this.keys.get(toLatin1(key))?.snapshot.reservedMs : undefined;
  }

  /**
   * Describes the keys to one run.
   * @param owners A program that writes nothing needs none.
   */
  asRemote(seed: number, owners?: Required<Pick<RemoteKeys, 'areColocated' | 'skewOf'>>): RemoteKeys {
    const prng = new Prng(seed);
    return {
      random: () => prng.uint32() / 2 ** 32,
      isGuessing: () => this.hasMisses,
      areColocated: (a, b) => owners?.areColocated(a, b) ?? false,
      skewOf: (key) => owners?.skewOf(key) ?? 0,
      consumersOf: (key) => this.consumersOf(key),
      reservedMs: (key) => this.reservedMs(key),
    };
  }

  onAwaited(key: Uint8Array): void {
    (this.awaited ??= new Set()).add(toLatin1(key));
    if (this.hasGuessedConsumers) this.isRunInvalid = true;
  }

  onFound(key: Uint8Array, snapshot: KeySnapshot | undefined): void {
    this.keys.set(toLatin1(key), snapshot && new FetchedKey(key, snapshot));
    this.hasReserved ||= snapshot?.reservedMs !== undefined;
    this.isRunInvalid = true;
  }

  onReply(request: GetRequest, value: Uint8Array): void {
    if (this.want(request.key)?.onReply(request, value) !== true) this.isRunInvalid = true;
  }
}

export function tooLarge(access: 'read' | 'write'): DcacheError {
  return new DcacheError(
    'VALUE_TOO_LARGE',
    `the transaction would ${access} too much across partitions (about ${LIMITS.maxTransactionBytes} bytes are allowed ` +
      'in each); nothing was changed: give its keys a common hash tag',
  );
}
