/** Converts the dumps of streams that RESTORE would refuse, because dcache cannot keep all of their state. */
import type { OmissionReport } from '../../base/omission-report.js';
import { encodeFields } from '../../protocol/fields.js';
import { decodeDump, DumpError, encodeCollectionDump } from '../../redis/rdb/dump-format.js';
import { STREAM_TYPES } from '../../redis/rdb/dump-streams.js';

/** Returns the dump without that state, and reports the change as a snapshot's would be. */
export function restorableDump(key: Buffer, dump: Buffer, leftOut: OmissionReport): Buffer {
  if (dump[0] !== STREAM_TYPES.withProducers && dump[0] !== STREAM_TYPES.withReleased) return dump;
  try {
    const value = decodeDump(dump);
    if (value.of === undefined || value.changes === undefined) return dump;
    for (const change of new Set(value.changes)) leftOut.add('metadata', key, change);
    return encodeCollectionDump(value.of, encodeFields(value.fields));
  } catch (error) {
    // RESTORE reports it.
    if (error instanceof DumpError) return dump;
    throw error;
  }
}
