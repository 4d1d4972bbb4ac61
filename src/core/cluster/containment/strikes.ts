/** Counts the strikes against the triggers of internal errors, in the registry (docs/internals/containment.md, I167). */
import { fromLatin1, toLatin1 } from '../../../base/bytes.js';
import { fnv1a } from '../../../base/fnv.js';
import { LIMITS } from '../../../base/limits.js';
import type { RegistryEntry } from '../membership/registry.js';
import { encodeValue, entriesOfKind, entryName, type RegistryEntries } from './containment-entries.js';

/** `writes` includes the others. */
export const PAUSABLE_JOBS = ['maintenance', 'batches', 'flush', 'writes'] as const;
export type PausableJob = (typeof PAUSABLE_JOBS)[number];

/** The partition of raft mode. Those of ecc mode are named like `3.1`, by group and position. */
export const WHOLE_STORE = 'all';

/** What has caused an error: a job, or one of some keys. */
export type Culprit = PausableJob | readonly Uint8Array[];

export interface Incident {
  /** Nodes that fail at the same entry give the same ID. */
  readonly id: string;
  readonly culprit: Culprit;
  readonly partition: string;
  readonly nodeId: string;
  readonly atMs: number;
  /** The error's summary, which has no user data. */
  readonly error: string;
  /** The group, if a copy has become suspect. */
  readonly group?: number | undefined;
  /** The group's epoch at that time. */
  readonly epoch?: number | undefined;
  /** Whether that copy was in sync, so that the group has lost redundancy. */
  readonly wasInSync?: boolean;
  /** Whether it quarantines its trigger at once. */
  readonly isFinal?: boolean;
}

/** The record of one trigger. Its fields describe the latest incident. */
export interface Strikes extends Pick<Incident, 'partition' | 'nodeId' | 'atMs' | 'error' | 'group' | 'epoch'> {
  readonly count: number;
  /** The IDs of the latest incidents. */
  readonly ids: readonly string[];
  /** Set while an operator removes the key. */
  readonly isRemoving?: boolean;
}

export interface Trigger extends Strikes {
  readonly kind: 'key' | 'job';
  /** The result of `keySubject` or `jobSubject`. */
  readonly subject: string;
}

export const STRIKES_TO_QUARANTINE = 2;
const FIRST_STRIKE_MS = 24 * 3_600_000;
/** For this long after a quarantine, a replica may still fail at an entry from before it. */
const IN_FLIGHT_MS = 5_000;
/** A longer key is listed by this many bytes, its length and a hash. */
export const LISTED_KEY_BYTES = 200;

export function keySubject(key: Uint8Array): string {
  if (key.length <= LISTED_KEY_BYTES) return toLatin1(key);
  return `${toLatin1(key.subarray(0, LISTED_KEY_BYTES))}...(${key.length} bytes, ${(fnv1a(key) >>> 0).toString(16)})`;
}

/** Returns the listed bytes of a key, given the result of `keySubject`, and the length of the whole key. */
export function keyOfSubject(subject: string): { readonly key: Uint8Array; readonly keyBytes: number } {
  const [, length = subject.length] = /^\.{3}\((\d+) bytes/.exec(subject.slice(LISTED_KEY_BYTES)) ?? [];
  return { key: fromLatin1(subject.slice(0, LISTED_KEY_BYTES)), keyBytes: Number(length) };
}

export function jobSubject(job: PausableJob, partition: string): string {
  return `${job} ${partition}`;
}

/** Returns the triggers whose strikes still count. */
export function triggersIn(entries: RegistryEntries, nowMs: number): Trigger[] {
  return listedTriggers(entries).filter((trigger) => !isForgotten(trigger, nowMs));
}

function listedTriggers(entries: RegistryEntries): Trigger[] {
  const all = [...entries];
  return (['key', 'job'] as const).flatMap((kind) =>
    entriesOfKind<Strikes>(all, kind).map(([subject, strikes]) => ({ ...strikes, kind, subject })),
  );
}

function isForgotten({ count, atMs }: Strikes, nowMs: number): boolean {
  return count < STRIKES_TO_QUARANTINE && nowMs - atMs > FIRST_STRIKE_MS;
}

export function triggerEntry({ kind, subject, ...strikes }: Trigger): RegistryEntry {
  return [entryName(kind, subject), encodeValue(strikes)];
}

export function liftEntry({ kind, subject }: Pick<Trigger, 'kind' | 'subject'>): RegistryEntry {
  return [entryName(kind, subject), ''];
}

/** Returns the change that records the incident. It is empty if the registry has it already. */
export function planStrike(entries: RegistryEntries, incident: Incident): RegistryEntry[] {
  const { id, culprit, partition, nodeId, atMs, error, group, isFinal } = incident;
  const listed = listedTriggers(entries);
  if (listed.some((trigger) => trigger.ids.includes(id))) return [];
  const known = listed.filter((trigger) => !isForgotten(trigger, atMs));
  const knownAs = ([kind, subject]: Name): Trigger | undefined =>
    known.find((trigger) => trigger.kind === kind && trigger.subject === subject);
  const writes: Name = ['job', jobSubject('writes', partition)];
  let names: readonly Name[] =
    typeof culprit === 'string'
      ? [['job', jobSubject(culprit, partition)]]
      : [...new Set(culprit.map(keySubject))].map((subject) => ['key', subject]);
  // Of several candidates, those that have been seen before are the likely cause.
  if (isFinal !== true && names.some(knownAs)) names = names.filter(knownAs);
  const quarantined = known.filter(({ count }) => count >= STRIKES_TO_QUARANTINE);
  const isKnownTooWell = names.every((name) => (knownAs(name)?.count ?? 0) >= STRIKES_TO_QUARANTINE);
  const isFull = typeof culprit !== 'string' && quarantined.length + names.length > LIMITS.maxTriggers;
  const isVague = names.length === 0 || names.length > LIMITS.maxKeysPerStrike || (isFull && !isKnownTooWell);
  const isWrong =
    !isVague &&
    isKnownTooWell &&
    incident.wasInSync === true &&
    names.every((name) => atMs - knownAs(name)!.atMs > IN_FLIGHT_MS);
  if (isVague ? group === undefined && isFinal !== true : isKnownTooWell && !isWrong) return [];
  if (isVague || isWrong) names = [writes];
  const struck = names.map((name): Trigger => {
    const before = knownAs(name);
    const count = Math.max((before?.count ?? 0) + 1, isFinal === true || isWrong ? STRIKES_TO_QUARANTINE : 0);
    const lossOf = group === undefined ? before : incident;
    const [kind, subject] = name;
    const ids = [...(before?.ids ?? []), id].slice(-STRIKES_TO_QUARANTINE);
    return {
      kind,
      subject,
      count,
      ids,
      partition,
      nodeId,
      atMs,
      error,
      ...(lossOf?.group !== undefined && { group: lossOf.group, epoch: lossOf.epoch }),
    };
  });
  const others = listed.filter(({ kind, subject }) => !names.some((name) => name[0] === kind && name[1] === subject));
  const excess = others.length + struck.length - LIMITS.maxTriggers;
  const dropped = others
    .filter(({ count }) => count < STRIKES_TO_QUARANTINE)
    .sort((a, b) => Number(a.group !== undefined) - Number(b.group !== undefined) || a.atMs - b.atMs)
    .filter((trigger, rank) => rank < excess || isForgotten(trigger, atMs));
  return [...dropped.map(liftEntry), ...struck.map(triggerEntry)];
}

type Name = readonly [kind: Trigger['kind'], subject: string];
