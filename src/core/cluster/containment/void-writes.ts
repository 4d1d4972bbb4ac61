/**
 * Decides in the registry which committed writes of raft mode are void (docs/internals/containment.md, I166). Each node
 * with a suspect store lists itself, and the report that completes a majority adds the verdict.
 */
import { LIMITS } from '../../../base/limits.js';
import type { RegistryEntry } from '../membership/registry.js';
import { type ClusterView, majorityOf } from '../view.js';
import { encodeValue, entriesOfKind, entryName, type RegistryEntries } from './containment-entries.js';
import { type Culprit, keySubject, planStrike, WHOLE_STORE } from './strikes.js';

/**
 * The position of a write in its entry, the expiry and cleaning around the writes, the time-sliced deletes, or all of
 * the entry.
 */
export type EntryPart = number | 'maintenance' | 'deletes' | 'entry';

/** The part of an entry that a replica has failed to apply. */
export interface FailedWrite {
  /** Replicas that know the same verdicts and fail at the same part give the same ID. */
  readonly id: string;
  readonly index: number;
  readonly part: EntryPart;
  readonly culprit: Culprit;
}

export interface Verdict extends Omit<FailedWrite, 'culprit'> {
  /** Verdicts are numbered from 1, in log order. */
  readonly number: number;
  /** The results of `keySubject` for the keys that have caused it. */
  readonly keys: readonly string[];
  /** The later writes of those keys are void up to this entry, or maintenance pauses. It precedes the verdict's own. */
  readonly throughIndex: number;
  readonly atMs: number;
  /** The error's summary, which has no user data. */
  readonly error: string;
}

export interface SuspectStore {
  readonly nodeId: string;
  readonly raftId: number;
  /** The entry that has failed. */
  readonly index: number;
  readonly atMs: number;
  readonly error: string;
  /** The ID of the write that the node asks to make void. */
  readonly writeId?: string | undefined;
}

export interface StoreReport extends Pick<SuspectStore, 'index' | 'atMs' | 'error'> {
  readonly write: FailedWrite | undefined;
  /** The last entry that the node knows to be committed. */
  readonly commitIndex: number;
}

/** Returns the latest verdicts, oldest first. The number of the last one counts all that there have been. */
export function voidWritesIn(entries: RegistryEntries): readonly Verdict[] {
  return entriesOfKind<Verdict>(entries, 'write')
    .map(([, verdict]) => verdict)
    .sort((a, b) => a.number - b.number);
}

/** Returns the members that have reported a suspect store, and have not rebuilt it yet. They may be down. */
export function suspectStoresIn(
  entries: RegistryEntries,
  members: readonly { readonly raftId: number }[],
): readonly SuspectStore[] {
  return listedStores(entries).filter(({ raftId }) => members.some((member) => member.raftId === raftId));
}

function listedStores(entries: RegistryEntries): readonly SuspectStore[] {
  return entriesOfKind<SuspectStore>(entries, 'store').map(([, store]) => store);
}

/**
 * Returns the change that lists this node's store as suspect or, without a report, as good. It is empty if the registry
 * is up to date.
 */
export function planStoreReport(
  entries: ReadonlyMap<string, string>,
  { nodeId, raftId, voters, members }: Pick<ClusterView, 'nodeId' | 'raftId' | 'voters' | 'members'>,
  report: StoreReport | undefined,
): readonly RegistryEntry[] {
  const name = entryName('store', nodeId);
  if (report === undefined) return entries.has(name) ? [[name, '']] : [];
  const { index, atMs, error, write } = report;
  const own: SuspectStore = { nodeId, raftId, index, atMs, error, writeId: write?.id };
  const others = suspectStoresIn(entries, members).filter((store) => store.nodeId !== nodeId);
  const removed = listedStores(entries).filter((store) => !members.some((member) => member.nodeId === store.nodeId));
  const changes: RegistryEntry[] = removed
    .filter((store) => store.nodeId !== nodeId)
    .map((store) => [entryName('store', store.nodeId), '']);
  if (entries.get(name) !== encodeValue(own)) changes.push([name, encodeValue(own)]);
  const votes = [own, ...others].filter((store) => store.writeId === write?.id && voters.includes(store.raftId));
  if (write === undefined || votes.length < majorityOf(voters.length)) return changes;
  return [...changes, ...planVerdict(entries, nodeId, write, report)];
}

function planVerdict(
  entries: RegistryEntries,
  nodeId: string,
  { id, index, part, culprit }: FailedWrite,
  { commitIndex, atMs, error }: StoreReport,
): readonly RegistryEntry[] {
  const listed = voidWritesIn(entries);
  // A node that replays an old part of the log may report a write whose verdict is no longer listed.
  const isOld = listed.length >= LIMITS.maxVoidWrites && listed.every((verdict) => verdict.index > index);
  if (isOld || listed.some((verdict) => verdict.id === id)) return [];
  const number = (listed.at(-1)?.number ?? 0) + 1;
  const keys = typeof culprit === 'string' ? [] : culprit.map(keySubject);
  const verdict: Verdict = { number, id, index, part, keys, throughIndex: Math.max(index, commitIndex), atMs, error };
  const dropped = listed.filter((each) => each.number <= number - LIMITS.maxVoidWrites);
  // All writes are refused only after a repetition.
  const incident = { id, culprit, partition: WHOLE_STORE, nodeId, atMs, error, isFinal: culprit !== 'writes' };
  return [
    ...dropped.map((each): RegistryEntry => [entryName('write', String(each.number)), '']),
    [entryName('write', String(number)), encodeValue(verdict)],
    ...(culprit.length === 0 ? [] : planStrike(entries, incident)),
  ];
}
