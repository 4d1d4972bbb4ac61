/**
 * Finds out until when an AOF can be replayed while keys expire as usual. A key or hash field that expires too early
 * matters only if a later command uses it, since the log has the deletions of all that expired at its source.
 */
import { toLatin1 } from '../../base/bytes.js';
import { isExpiringHash } from '../../redis/rdb/dump-expiring-hashes.js';
import type { RdbEntry } from '../../redis/rdb/read-rdb.js';
import type { ShortString } from '../../redis/rdb/short-strings.js';
import { isFraming, isNoOp, wordAt } from '../migrate/log-forms.js';
import { keysOf } from '../migrate/replayer.js';

/** Later times are not worth remembering by key. */
const LOOKAHEAD_MS = 24 * 3_600_000;
const MAX_TRACKED_BYTES = 64 * 1024 * 1024;
const ENTRY_BYTES = 80;

/** The options that give an expiry time. */
const UNITS: ReadonlySet<string> = new Set(['ex', 'px', 'exat', 'pxat']);
const EXPIRE_UNITS: ReadonlyMap<string, string> = new Map([
  ['expire', 'ex'],
  ['pexpire', 'px'],
  ['expireat', 'exat'],
  ['pexpireat', 'pxat'],
  ['setex', 'ex'],
  ['psetex', 'px'],
]);
/** These commands leave nothing of what their keys held. */
const REPLACING: ReadonlySet<string> = new Set(['del', 'unlink', 'mset', 'setex', 'psetex', 'restore']);
/** A script may use any key, and give it any expiry time. */
const SCRIPTS: ReadonlySet<string> = new Set(['eval', 'evalsha', 'fcall']);

export class ExpiryHorizon {
  /** The earliest expiry time of anything that a later command uses. Callers only read it. */
  untilMs = Infinity;
  private readonly nowMs: number;
  /** The earliest expiry time in each key, by its database and name. */
  private readonly times = new Map<string, number>();
  private trackedBytes = 0;
  /** The earliest time of all keys, and of those that are not in `times`. */
  private earliestMs = Infinity;
  private untrackedMs = Infinity;
  private database = 0;

  constructor(nowMs: number) {
    this.nowMs = nowMs;
  }

  onString({ database, expiresAtMs, keyBytes, keyStart, keyEnd }: ShortString): void {
    if (expiresAtMs < Infinity) this.note(idOf(database, keyBytes.subarray(keyStart, keyEnd)), expiresAtMs);
  }

  onEntry(entry: RdbEntry): void {
    if (entry.type !== 'key') return;
    const { database, name, value } = entry;
    let atMs = entry.expiresAtMs ?? Infinity;
    if (typeof value !== 'string' && value.hasExpiringFields)
      for (const field of value.fields()) atMs = Math.min(atMs, field?.expiresAtMs ?? Infinity);
    if (atMs < Infinity) this.note(idOf(database, name), atMs);
  }

  onCommand(args: readonly Buffer[]): void {
    const name = wordAt(args, 0);
    if (name === 'select') this.database = Number(wordAt(args, 1));
    if (isFraming(args) || isNoOp(args)) return;
    if (SCRIPTS.has(name)) this.untilMs = -Infinity;
    // These use keys that they do not name.
    if (name === 'sort' || name === 'swapdb') this.untilMs = Math.min(this.untilMs, this.earliestMs);
    const atMs = expiryTimeIn(args, this.nowMs);
    if (atMs === Infinity && this.earliestMs === Infinity) return;
    const replaces = REPLACING.has(name) || (name === 'set' && isPlainSet(args));
    for (const { database, key } of keysOf({ database: this.database, name, args }) ?? []) {
      const id = idOf(database, key);
      if (!replaces) this.untilMs = Math.min(this.untilMs, this.untrackedMs, this.times.get(id) ?? Infinity);
      else if (this.times.delete(id)) this.trackedBytes -= id.length + ENTRY_BYTES;
      if (atMs < Infinity) this.note(id, atMs);
    }
  }

  private note(id: string, atMs: number): void {
    this.earliestMs = Math.min(this.earliestMs, atMs);
    const known = this.times.get(id);
    if (known !== undefined) this.times.set(id, Math.min(known, atMs));
    else if (atMs > this.nowMs + LOOKAHEAD_MS || this.trackedBytes >= MAX_TRACKED_BYTES)
      this.untrackedMs = Math.min(this.untrackedMs, atMs);
    else {
      this.times.set(id, atMs);
      this.trackedBytes += id.length + ENTRY_BYTES;
    }
  }
}

const idOf = (database: number, key: Uint8Array): string => `${database}:${toLatin1(key)}`;

function isPlainSet(args: readonly Buffer[]): boolean {
  return args.length === 3 || (args.length === 5 && UNITS.has(wordAt(args, 3)));
}

/** Returns the earliest expiry time that a command sets, or Infinity. A TTL counts from `nowMs`. */
function expiryTimeIn(args: readonly Buffer[], nowMs: number): number {
  const name = wordAt(args, 0);
  const timeAt = (index: number, unit: string): number => {
    const ms = Number(wordAt(args, index)) * (unit.startsWith('e') ? 1000 : 1);
    // The cluster refuses a command with a malformed time.
    return Number.isNaN(ms) ? Infinity : unit.endsWith('at') ? ms : nowMs + ms;
  };
  const inOptions = (from: number): number => {
    for (let at = from; at < args.length && wordAt(args, at) !== 'fields'; at++) {
      if (UNITS.has(wordAt(args, at))) return timeAt(at + 1, wordAt(args, at));
      if (wordAt(args, at).startsWith('if')) at++;
    }
    return Infinity;
  };
  const unit = EXPIRE_UNITS.get(name.replace(/^h/, ''));
  if (unit !== undefined) return timeAt(2, unit);
  switch (name) {
    case 'set':
      return inOptions(3);
    case 'getex':
    case 'hgetex':
    case 'hsetex':
      return inOptions(2);
    case 'msetex':
      return inOptions(2 + 2 * Number(wordAt(args, 1)));
    case 'restore':
    case 'restore-asking':
      // The times of hash fields are within the payload.
      if (isExpiringHash(args[3]?.[0] ?? 0)) return -Infinity;
      if (wordAt(args, 2) === '0') return Infinity;
      return timeAt(2, args.some((_, at) => at > 3 && wordAt(args, at) === 'absttl') ? 'pxat' : 'px');
    default:
      return Infinity;
  }
}
