/**
 * Defines what a partition logs for a transaction, as the note with its id (replication/notes.ts):
 *
 *   intent        := 0 home key, locked keys, patched keys, effects of a commit, effects of an abort
 *   commit record := 1 one key of each participant
 */
import { readByteStrings, ByteReader } from '../../../base/byte-reader.js';
import { writeByteStrings, ByteWriter } from '../../../base/byte-writer.js';
import { ByteSlab, toLatin1 } from '../../../base/bytes.js';
import { type Effects, NO_EFFECTS, readEffects, writeEffects } from '../../../core/store/log/effects.js';
import type { KeyRequest, SeenKey } from '../../../protocol/requests.js';
import { restoreTtl, SuspendedTtls, suspendTtl } from '../../../core/store/staged/suspended-ttls.js';

export interface Intent {
  readonly type: 'intent';
  readonly homeKey: Uint8Array;
  readonly keys: readonly Uint8Array[];
  /** The existing strings of which the commit overwrites a part. */
  readonly patchedKeys: readonly Uint8Array[];
  readonly onCommit: Effects;
  readonly onAbort: Effects;
}

export interface CommitRecord {
  readonly type: 'commit';
  readonly participants: readonly Uint8Array[];
}

const SCRATCH = new ByteWriter();
/** A note copies its bytes, so these are short-lived. */
const SLAB = new ByteSlab();

export function encodeRecord(record: Intent | CommitRecord): Uint8Array {
  // An internal error may have interrupted its last use.
  SCRATCH.clear();
  const writer = SCRATCH.uint8(record.type === 'intent' ? 0 : 1);
  if (record.type === 'commit') writeByteStrings(writer, record.participants);
  else {
    writeByteStrings(writer.lengthAndBytes(record.homeKey), record.keys);
    writeByteStrings(writer, record.patchedKeys);
    writeEffects(writer, record.onCommit);
    writeEffects(writer, record.onAbort);
  }
  const bytes = SLAB.copyOf(writer.written());
  writer.reset();
  return bytes;
}

/** Decodes a record into views of `bytes`. */
export function decodeRecord(bytes: Uint8Array): Intent | CommitRecord {
  const reader = new ByteReader(bytes);
  if (reader.uint8() === 1) return { type: 'commit', participants: readByteStrings(reader) };
  const [homeKey, keys, patchedKeys] = [reader.lengthAndBytes(), readByteStrings(reader), readByteStrings(reader)];
  return { type: 'intent', homeKey, keys, patchedKeys, onCommit: readEffects(reader), onAbort: readEffects(reader) };
}

/** Plans the writes for each stage of an intent, between which TTLs are suspended (store/staged/suspended-ttls.ts). */
export function planIntent(
  effects: Effects,
  seen: ReadonlyMap<string, SeenKey>,
): Pick<Intent, 'patchedKeys' | 'onCommit' | 'onAbort'> & { readonly onPrepare: readonly KeyRequest[] } {
  const ttls = new SuspendedTtls((name) => seen.get(name));
  for (const write of effects.writes) ttls.onWrite(write);
  return {
    patchedKeys: patchedKeysIn(effects, seen),
    onPrepare: ttls.keys.map(suspendTtl),
    onCommit: { ...effects, writes: [...effects.writes, ...Array.from(ttls.renamed, restoreTtl)] },
    onAbort: { ...NO_EFFECTS, writes: ttls.keys.map(restoreTtl) },
  };
}

function patchedKeysIn({ writes }: Effects, seen: ReadonlyMap<string, SeenKey>): readonly Uint8Array[] {
  if (!writes.some(({ type }) => type === 'overwrite')) return [];
  const keys = new Map<string, Uint8Array>();
  for (const { type, key } of writes)
    if (type === 'overwrite' && (seen.get(toLatin1(key))?.version ?? 0) > 0) keys.set(toLatin1(key), key);
  for (const { type, key } of writes) if (type === 'set' || type === 'delete') keys.delete(toLatin1(key));
  return [...keys.values()];
}

/** A lock does not prevent eviction, and a patch must not recreate an evicted string from zeros (I43 d). */
export function effectsOfCommit({ patchedKeys, onCommit }: Intent, isMissing: (key: Uint8Array) => boolean): Effects {
  if (patchedKeys.length === 0) return onCommit;
  const evicted = new Set(patchedKeys.filter(isMissing).map((key) => toLatin1(key)));
  return { ...onCommit, writes: onCommit.writes.filter(({ key }) => !evicted.has(toLatin1(key))) };
}
