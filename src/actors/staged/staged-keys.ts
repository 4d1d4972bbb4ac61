/**
 * Presents the keys of one attempt of a staged program to its overlay. Local keys are read in place. A read of anything
 * else that is not here yet is answered as in fetched-keys.ts, and the run is valid only if its guesses were right.
 */
import { assert } from '../../base/assert.js';
import { toLatin1 } from '../../base/bytes.js';
import { DcacheError } from '../../base/errors.js';
import { groupsOf } from '../../base/groups.js';
import { LargeMap } from '../../base/large-map.js';
import { LIMITS } from '../../base/limits.js';
import { forEachPaced } from '../../base/paced.js';
import { inSlices } from '../../base/scheduling/slices.js';
import { THRESHOLDS } from '../../base/thresholds.js';
import type { Collection } from '../../protocol/collection.js';
import type { ReadKey } from '../../core/store/overlay/overlay-key.js';
import type { GetReply } from '../../protocol/replies.js';
import type { GetRequest } from '../../protocol/requests.js';
import { GuessedKeys, isFullRead } from '../locked-keys/fetched-keys.js';
import type { KeySnapshot } from '../locked-keys/key-snapshots.js';
import { Conflict, type KeySource, type ReadReceiver, type StagedRead } from './key-source.js';
import { StagedKey } from './staged-key.js';

/** A round trip costs about as much as this many bytes in it. */
const ROUND_TRIP_BYTES = 64 * 1024;

export class StagedKeys extends GuessedKeys<StagedKey> implements ReadReceiver {
  /** Whether the current run has been given a guess that `fetch` has not checked yet. */
  hasGuessed = false;
  /** Rises with each read that could not be answered, unless it was guessed before. */
  missCount = 0;
  /** What the attempt has cost so far, as the bytes that could have been fetched instead. */
  costBytes = 0;
  /** The number of locked keys that are missing. */
  protected missingCount = 0;
  private readonly source: KeySource;
  /** The keys by name in Latin-1, with null for a missing one. `eager` ones are awaited by the next command. */
  private readonly keys = new LargeMap<StagedKey | null | 'wanted' | 'eager'>();
  /** The types of the values that the program has missed. Other keys of these types are likely to be read too. */
  private readonly missedTypes = new Set<Collection | undefined>();
  /** The sizes of the whole values that the program has asked for, and of those fetched in anticipation. */
  private neededBytes = 0;
  private optionalBytes = 0;

  constructor(source: KeySource) {
    super();
    this.source = source;
  }

  /** @param name The key in Latin-1. */
  find(name: string): StagedKey | undefined {
    const known = this.keys.get(name);
    return known instanceof StagedKey ? known : undefined;
  }

  protected isMissing(name: string): boolean {
    return this.keys.get(name) === null;
  }

  readonly read: ReadKey = (request) => {
    const known = this.want(request.key);
    if (typeof known === 'string') this.hasGuessed = true;
    if (!(known instanceof StagedKey)) return this.answer(undefined, request);
    if (request.type === 'inspect') return known.inspect();
    const local = this.tryInPlace(known, request);
    if (local !== undefined) return local;
    const before = known.missCount;
    const reply = this.answer(known, request);
    if (known.hasMisses) {
      this.hasGuessed = true;
      this.missCount += known.missCount - before;
      this.missedTypes.add(known.snapshot.of);
    }
    return reply;
  };

  /** Makes the key part of the attempt. */
  want(key: Uint8Array, state: 'wanted' | 'eager' = 'wanted'): StagedKey | null | typeof state {
    const name = toLatin1(key);
    let known = this.keys.get(name);
    if (known !== undefined) return known;
    const snapshot = this.source.tryLock(key);
    known = snapshot === undefined ? state : snapshot && new StagedKey(key, snapshot);
    this.keys.set(name, known);
    if (snapshot === null) this.noteAbsence(key, false);
    if (snapshot !== undefined) return known;
    this.keysToFetch.push(key);
    this.missCount++;
    return known;
  }

  /** Asks for what the next command probably needs of the key. Returns whether anything has to be fetched. */
  prefetch(key: Uint8Array): boolean {
    const known = this.want(key, 'eager');
    return known instanceof StagedKey ? this.maybePrefetch(known) : known !== null;
  }

  /** Locks and reads everything that has been missed. */
  async fetch(): Promise<void> {
    const itemsOf = (read: StagedRead): number =>
      read.type === 'get' && read.hash?.type === 'fields' ? read.hash.names.length : 1;
    while (this.hasMisses) {
      const { keysToFetch, incomplete } = this;
      [this.keysToFetch, this.incomplete] = [[], new Set()];
      const costBytes = ROUND_TRIP_BYTES + this.costBytes / Math.max(1, incomplete.size);
      await inSlices(
        forEachPaced(incomplete, (known) => this.plan(known, costBytes)),
        this.source,
      );
      for (const reads of groupsOf(
        readsFor(keysToFetch, incomplete),
        THRESHOLDS.itemsPerFetch,
        THRESHOLDS.itemsPerFetch,
        itemsOf,
      ))
        await this.source.fetch(reads, this);
    }
    this.hasGuessed = false;
  }

  onLocked(key: Uint8Array, snapshot: KeySnapshot | null): void {
    const name = toLatin1(key);
    const known = snapshot && new StagedKey(key, snapshot);
    if (known !== null && this.keys.get(name) === 'eager') this.maybePrefetch(known);
    this.keys.set(name, known);
    this.isRunInvalid ||= this.hasGuessed && known !== null;
    if (known === null) this.noteAbsence(key, this.hasGuessed);
  }

  private noteAbsence(key: Uint8Array, wasGuessed: boolean): void {
    this.missingCount++;
    const absence = this.source.absenceOf(key);
    if (absence !== undefined) this.onAbsence(key, absence, wasGuessed);
  }

  onValue(read: GetRequest, { value, version }: GetReply): void {
    const known = this.find(toLatin1(read.key));
    if (value === null || version !== known?.snapshot.version) throw new Conflict();
    this.costBytes += value.length;
    if (!known.onReply(read, value)) this.isRunInvalid ||= this.hasGuessed;
    if (known.hasMisses) this.incomplete.add(known);
  }

  onTooLarge(read: GetRequest): void {
    const known = this.find(toLatin1(read.key));
    assert(known !== undefined, 'only a key that exists is read');
    known.onTooLarge(read);
    this.incomplete.add(known);
  }

  private tryInPlace({ snapshot, isWhole }: StagedKey, request: GetRequest): GetReply | undefined {
    const readsAll = isFullRead(request) || request.hash?.type === 'any';
    if (readsAll && (isWhole || snapshot.valueBytes > THRESHOLDS.inPlaceBytes)) return undefined;
    const reply = this.source.tryRead(request);
    return reply?.type === 'get' && reply.version === snapshot.version ? reply : undefined;
  }

  /** Decides whether to fetch a key's whole value instead of what was missed. */
  private plan(known: StagedKey, costBytes: number): void {
    if (known.isWhole) return;
    if (!known.needsFullValue) return void (known.isFullFetchCheaper(costBytes) && this.tryRequestFullValue(known));
    this.neededBytes += known.snapshot.valueBytes;
    if (this.neededBytes > LIMITS.maxAtomicBytes) {
      const problem = `the request reads more than ${LIMITS.maxAtomicBytes} bytes, the limit of one atomic operation`;
      throw new DcacheError('VALUE_TOO_LARGE', `${problem}; nothing was changed: read less at a time`);
    }
    known.requestFullValue();
  }

  private maybePrefetch(known: StagedKey): boolean {
    const { of, valueBytes } = known.snapshot;
    if (known.isWhole || !this.missedTypes.has(of) || known.fullFetchCostBytes > this.costBytes) return false;
    const isInPlace = valueBytes <= THRESHOLDS.inPlaceBytes && this.source.isLocal(known.key);
    if (isInPlace || !this.tryRequestFullValue(known)) return false;
    this.incomplete.add(known);
    return true;
  }

  private tryRequestFullValue(known: StagedKey): boolean {
    if (this.optionalBytes + known.snapshot.valueBytes > LIMITS.maxAtomicBytes) return false;
    this.optionalBytes += known.snapshot.valueBytes;
    known.requestFullValue();
    return true;
  }
}

function* readsFor(keys: readonly Uint8Array[], incomplete: Iterable<StagedKey>): Generator<StagedRead, void> {
  for (const key of keys) yield { type: 'inspect', key };
  for (const known of incomplete) yield* known.reads();
}
