/**
 * Applies the verdicts on failed writes to the entries that they cover (docs/internals/containment.md, I166). All
 * replicas decide by this module, so it is part of the log's format.
 */
import { bytesEqual, copyBytes } from '../../base/bytes.js';
import { internalFailure } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { NO_ITEMS } from '../../base/short-lists.js';
import { type Culprit, keySubject } from '../../core/cluster/containment/strikes.js';
import type { EntryPart, Verdict } from '../../core/cluster/containment/void-writes.js';
import type { LoggedWrite } from '../../core/store/log/logged-writes.js';
import { rejected, type Rejection, type WriteReply } from '../../protocol/replies.js';
import { keysOfRequest } from '../../core/store/request-keys.js';
import { quarantineError } from '../../service/containment/containment.js';

/** The reply to a write that an internal error has left without effect. */
export const NOT_APPLIED: Rejection = rejected('INTERNAL_NOT_APPLIED', internalFailure(false).message);
/** The reply to a write that has been applied except for one key. */
export const PARTLY_APPLIED: Rejection = rejected('INTERNAL', internalFailure(true).message);
export const QUARANTINED: Rejection = rejected('QUARANTINED', quarantineError('a key of the request').message);
/** Stands for the replies to all writes of a void entry, whose number is not known. */
export const VOID_ENTRY: readonly WriteReply[] = [NOT_APPLIED];

/** Returns whether the reply is one of those above. */
export function isContained(reply: WriteReply | undefined): boolean {
  return reply === NOT_APPLIED || reply === PARTLY_APPLIED || reply === QUARANTINED;
}

/**
 * The verdicts that are newer than the snapshot from which the store was built. The registry lists only the latest, but
 * a node sees each of its revisions after that snapshot, also after a restart.
 */
export class Verdicts {
  private list: readonly Verdict[] = NO_ITEMS;
  /** The number of the last verdict that is in the list or precedes the snapshot. */
  private count = 0;

  get isEmpty(): boolean {
    return this.list.length === 0;
  }

  /** Adds the registry's verdicts, and returns those that are new. */
  add(listed: readonly Verdict[]): readonly Verdict[] {
    const added = listed.filter(({ number }) => number > this.count);
    this.list = [...this.list, ...added];
    this.count = added.at(-1)?.number ?? this.count;
    return added;
  }

  /**
   * Returns a verdict whose write the snapshot contains, if any. A replica that skips a write takes no snapshot before
   * the verdict's entry, so the author of an earlier one has applied it.
   * @param count The number of verdicts that precede the snapshot.
   */
  onSnapshot(index: number, count: number): Verdict | undefined {
    this.list = this.list.filter(({ number }) => number > count);
    this.count = Math.max(this.count, count);
    return this.list.find((verdict) => verdict.index <= index);
  }

  /** Returns undefined if no verdict covers the entry. */
  of(index: number): EntryVerdicts | undefined {
    if (this.list.length === 0) return undefined;
    const covering = this.list.filter((verdict) => verdict.index <= index && index <= verdict.throughIndex);
    return covering.length === 0 ? undefined : new EntryVerdicts(index, covering);
  }
}

export class EntryVerdicts {
  private readonly index: number;
  private readonly covering: readonly Verdict[];

  constructor(index: number, covering: readonly Verdict[]) {
    this.index = index;
    this.covering = covering;
  }

  get pausesMaintenance(): boolean {
    return this.covering.some(({ part }) => part === 'maintenance');
  }

  on(part: EntryPart): readonly Verdict[] {
    return this.covering.filter((verdict) => verdict.index === this.index && verdict.part === part);
  }

  /** A step belongs to a batch that is committed, so it is void as a whole only if no key has been found to blame. */
  isVoid(write: LoggedWrite, position: number): boolean {
    return this.on(position).some(({ keys }) => write.type !== 'step' || keys.length === 0);
  }

  /** Returns a test for the keys that a step or the time-sliced deletes leave out, or undefined if there are none. */
  omittedFrom(part: EntryPart): ((key: Uint8Array) => boolean) | undefined {
    const subjects = this.on(part).flatMap(({ keys }) => keys);
    return subjects.length === 0 ? undefined : (key) => subjects.includes(keySubject(key));
  }

  /** Returns whether the write follows a void one of the same key, and was logged before the key's quarantine. */
  isQuarantined(write: LoggedWrite, position: number): boolean {
    const subjects = this.covering
      .filter(({ index, part }) => index < this.index || (typeof part === 'number' && part < position))
      .flatMap(({ keys }) => keys);
    return subjects.length > 0 && keysOfWrite(write).some((key) => subjects.includes(keySubject(key)));
  }
}

/**
 * Returns what has made a write fail. It copies the keys.
 * @param lastKey The key that the store has looked up last, if the write has looked up any.
 */
export function culpritOf(write: LoggedWrite, lastKey: Uint8Array | undefined): Culprit {
  if (write.type === 'flush') return 'flush';
  const named = keysOfWrite(write);
  if (lastKey !== undefined && (named.length === 0 || named.some((key) => bytesEqual(key, lastKey))))
    return [copyBytes(lastKey)];
  if ('batch' in write) return 'batches';
  const distinct = new Map(named.map((key) => [keySubject(key), key]));
  return [...distinct.values()].slice(0, LIMITS.maxKeysPerStrike).map((key) => copyBytes(key));
}

/** Returns no keys for the writes whose keys are in the store's uploads or batches. */
function keysOfWrite(write: LoggedWrite): readonly Uint8Array[] {
  switch (write.type) {
    case 'piece':
    case 'repack':
    case 'rewrite':
      return write.key.length === 0 ? [] : [write.key];
    case 'finish':
      return [write.write.key];
    case 'execute':
    case 'drop':
    case 'stage':
    case 'resolve':
    case 'step':
      return [];
    default:
      return keysOfRequest(write);
  }
}
