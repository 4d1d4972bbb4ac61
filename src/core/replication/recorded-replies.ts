/** Records the replies to writes in a partition's log, so that a repeated write takes effect once (I83). */
import { encodeRecordedReply, encodeReply, isApplied } from '../../protocol/completions.js';
import type { KvReply } from '../../protocol/replies.js';
import type { WriteAttempt, WriteId } from '../../protocol/write-ids.js';
import { writeChange } from '../store/completions/completion-table.js';
import { decodeHeader } from './codecs/entry-codec.js';
import { COMPLETIONS_NOTE, type NoteChange } from './notes.js';
import type { PartitionState } from './partition-state.js';
import type { EntryRecorder } from './recorded-store.js';

/** See `Primary.recorded`. */
export function recordReply<Reply extends KvReply | undefined>(
  recorder: EntryRecorder,
  id: WriteId,
  key: Uint8Array | undefined,
  write: () => Reply,
  attempt: WriteAttempt | undefined,
): Reply {
  const { openBytes, pieceCount } = recorder;
  recorder.recordedKey = key;
  try {
    const reply = write();
    // A flush has no key. Its progress is recorded even if it has found nothing to remove.
    const hasChanged = key === undefined || recorder.openBytes !== openBytes || recorder.pieceCount > pieceCount;
    if (hasChanged && isApplied(reply))
      writeChange(recorder.completions, id, attempt ? encodeRecordedReply(reply, attempt) : encodeReply(reply), 0);
    return reply;
  } finally {
    recorder.recordedKey = undefined;
  }
}

/** Returns the changes to the completion table in the entries that are not committed yet. */
export function uncommittedCompletions({ log, appliedIndex }: PartitionState): readonly NoteChange[] {
  return log
    .slice(appliedIndex + 1, log.lastIndex, Infinity)
    .flatMap(({ bytes }) => decodeHeader(bytes).notes?.filter(([name]) => name === COMPLETIONS_NOTE) ?? []);
}
