/** Finds the likely trigger of an internal error in a partition's log (docs/internals/containment.md, I167). */
import { LIMITS } from '../../base/limits.js';
import { RecordView } from '../store/segments/record.js';
import { visitEntry } from './codecs/entry-codec.js';
import type { ErrorReport, LogEntry } from './messages.js';
import type { PartitionState } from './partition-state.js';
import { toLatin1 } from '../../base/bytes.js';
import { MalformedBytes } from '../../base/byte-reader.js';

export type Blame = Pick<ErrorReport, 'index' | 'culprit'>;

/** Returns what was being applied when the error occurred, or else the entries that were being received. */
export function blameOf(state: PartitionState | undefined, received: readonly LogEntry[] = []): Blame {
  if (state === undefined) return {};
  const { store, log, appliedIndex } = state;
  if (store.applying === undefined) return blameEntries(received.filter(({ index }) => index > log.lastIndex));
  const index = appliedIndex + 1;
  if (store.applying === 'maintenance') return { index, culprit: 'maintenance' };
  const entries = log.slice(index, index, Infinity);
  const exact = keysIn(entries, store.applying);
  return { index, culprit: exact.length > 0 ? exact : blameEntries(entries).culprit };
}

export function blameEntries(entries: readonly LogEntry[]): Blame {
  const keys = keysIn(entries);
  return { index: entries[0]?.index, culprit: keys.length > 0 ? keys : undefined };
}

/** Returns the keys that the entries write, as far as a strike can name them, and copies them. */
function keysIn(entries: readonly LogEntry[], onlyTag?: number): readonly Uint8Array[] {
  const keys = new Map<string, Uint8Array>();
  const view = new RecordView();
  const visit = ({ bytes }: LogEntry): unknown =>
    visitEntry(bytes, {
      put: (_to, tag, _supersedes, record) => {
        if (tag !== (onlyTag ?? tag) || keys.size > LIMITS.maxKeysPerStrike) return;
        view.read(record, 0);
        keys.set(toLatin1(view.key()), new Uint8Array(view.key()));
      },
    });
  try {
    entries.forEach(visit);
  } catch (error) {
    // The error that is being contained may be just this one.
    if (!(error instanceof MalformedBytes)) throw error;
  }
  return [...keys.values()];
}
