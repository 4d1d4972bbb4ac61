/**
 * Encodes the operands of a plug (docs/internals/holes.md). Offsets and sizes are in units of 4 bytes. Integers are
 * varints; tags and checksums take 4 bytes.
 *
 *   plug   := source target checksum successor-checksum delta-checksum due(time + 1, or 0) length record* length delta
 *   record := gap (2 * size + has-rest) from tag
 *
 * `gap` leads from the end of the previous record's change in the target to this record.
 */
import { ByteReader, MalformedBytes } from '../../../base/byte-reader.js';
import { ByteWriter } from '../../../base/byte-writer.js';
import { bytesOfWords, changedBytes, deltaBuffer } from '../../store/holes/delta.js';
import type { Plug, PluggedRecord } from '../../store/holes/plug.js';
import { STANDARD_LAYOUT, UNIT_BYTES } from '../../store/segments/layout.js';

export interface LoggedPlug extends Plug {
  /** The checksums of the target, of its successor, and of the delta's words. */
  readonly checksum: number;
  readonly successorChecksum: number;
  readonly deltaChecksum: number;
}

/** An upper bound on the encoded size of a record, without its delta. */
export const PLUGGED_RECORD_BYTES = 13;

export function writePlug(writer: ByteWriter, plug: LoggedPlug): void {
  const list = new ByteWriter(PLUGGED_RECORD_BYTES * plug.records.length);
  let end = 0;
  for (const record of plug.records) {
    list.varint((record.to - end) / UNIT_BYTES).varint((2 * record.sizeBytes) / UNIT_BYTES + Number(record.hasRest));
    list.varint(record.from / UNIT_BYTES).int32(record.tag);
    end = record.to + changedBytes(record);
  }
  writer.varint(plug.source).varint(plug.target);
  writer.int32(plug.checksum).int32(plug.successorChecksum).int32(plug.deltaChecksum);
  writer.varint(plug.dueMs === Infinity ? 0 : plug.dueMs + 1);
  writer.lengthAndBytes(list.written()).lengthAndBytes(bytesOfWords(plug.words));
}

/**
 * Returns the plug, whose words are valid until the next call.
 * @param isWanted If it is false, the plug is only skipped, and the result is undefined.
 * @throws MalformedBytes
 */
export function readPlug(reader: ByteReader, isWanted: boolean): LoggedPlug | undefined {
  const [source, target] = [reader.varint(), reader.varint()];
  const [checksum, successorChecksum, deltaChecksum] = [reader.int32(), reader.int32(), reader.int32()];
  const dueMs = reader.varint() - 1;
  const [list, delta] = [reader.lengthAndBytes(), reader.lengthAndBytes()];
  if (!isWanted) return undefined;
  const records = readRecords(new ByteReader(list));
  if (delta.length !== records.reduce((sum, record) => sum + changedBytes(record), 0))
    throw new MalformedBytes('the delta of a plug does not match its records');
  const words = deltaBuffer(delta.length);
  bytesOfWords(words).set(delta);
  const checksums = { checksum, successorChecksum, deltaChecksum };
  return { source, target, dueMs: dueMs < 0 ? Infinity : dueMs, records, words, ...checksums };
}

function readRecords(reader: ByteReader): readonly PluggedRecord[] {
  const records: PluggedRecord[] = [];
  for (let end = 0; reader.remaining > 0;) {
    const to = end + reader.varint() * UNIT_BYTES;
    const sizeAndRest = reader.varint();
    const record = {
      to,
      sizeBytes: Math.floor(sizeAndRest / 2) * UNIT_BYTES,
      hasRest: sizeAndRest % 2 === 1,
      from: reader.varint() * UNIT_BYTES,
      tag: reader.int32(),
    };
    end = to + changedBytes(record);
    if (end > STANDARD_LAYOUT.largestBytes) throw new MalformedBytes('a plug reaches beyond its target');
    records.push(record);
  }
  return records;
}
