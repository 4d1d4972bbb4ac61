/**
 * Writes a capture as an RDB file.
 *
 *   file := magic aux* library* ([select database] field-expiry* [expiry time] type name value)* end checksum(8 bytes)
 *
 * Redis 7.0 has no field TTLs, so its format has them in AUX fields before their key, which other servers ignore:
 *
 *   field-expiry := aux "dcache-field-expiry" string of (name(string) time(8 bytes))*
 */
import { fromLatin1 } from '../../base/bytes.js';
import type { OmissionReport } from '../../base/omission-report.js';
import type { Paced } from '../../base/paced.js';
import { keyIn, displayName } from '../../protocol/databases.js';
import { writeValue } from './codecs.js';
import { Crc64 } from './crc64.js';
import { LIBRARY_OPCODE } from './dump-functions.js';
import type { BackLengths } from './packed-lists.js';
import { FIELD_EXPIRY_AUX, OPCODE } from './rdb-types.js';
import { RdbWriter } from './rdb-writer.js';
import { needsActiveTimes } from './write-streams.js';
import { type CollectionSource, type Encoding, ENCODINGS, type ValueSource } from './write-values.js';

export const RDB_FORMATS = ['redis7', 'redis7.4', 'redis8.8', 'valkey9', 'valkey9.1'] as const;
export type RdbFormat = (typeof RDB_FORMATS)[number];

/** A key's bytes and methods are valid until the next key is read. */
export interface CapturedKey {
  readonly database: number;
  readonly name: Uint8Array;
  readonly expiresAtMs: number | null;
  readonly value: ValueSource;
  /** Yields the type byte and the value, without a DUMP footer. The caller owns the parts. */
  encode(format: RdbFormat, form?: BackLengths): Iterable<Uint8Array>;
  expiringFields(): Iterable<readonly [name: Uint8Array, atMs: number]>;
}

export interface Capture {
  /** Whether the whole cluster was captured at one moment, or each partition at its own. */
  readonly moment: 'cluster' | 'partition';
  /** The time of the last cut, in ms since 1970. */
  readonly atMs: number;
  /** An upper bound: it includes hashes whose fields have all expired, and unfinished or incomplete values. */
  readonly keyCount: number;
  /** The sources of the function libraries, in Latin-1. */
  readonly libraries: readonly string[];
  /** @param omissions Receives the keys that are skipped. */
  keys(omissions?: OmissionReport): Iterable<CapturedKey>;
  close(): Promise<void>;
}

/** Some bytes of the keys of a file, with their own checksum. */
export interface RdbPart {
  readonly bytes: Uint8Array;
  readonly checksum: bigint;
}

const MAGIC: Readonly<Record<RdbFormat, string>> = {
  redis7: 'REDIS0010',
  'redis7.4': 'REDIS0012',
  'redis8.8': 'REDIS0012',
  valkey9: 'VALKEY080',
  'valkey9.1': 'VALKEY080',
};
const FIELD_EXPIRY_BYTES = 128 * 1024;

/** Yields the file around its keys. Each chunk is borrowed until the next is requested. */
export async function* writeRdb(
  capture: Capture,
  format: RdbFormat,
  keys: AsyncIterable<RdbPart>,
): AsyncGenerator<Uint8Array> {
  const out = new RdbWriter().raw(fromLatin1(MAGIC[format]));
  writeAux(out, 'ctime', fromLatin1(String(Math.floor(capture.atMs / 1000))));
  writeAux(out, 'dcache-moment', fromLatin1(capture.moment));
  for (const code of capture.libraries) out.uint8(LIBRARY_OPCODE).string(fromLatin1(code));
  const checksum = new Crc64();
  checksum.add(out.written());
  yield out.finishView();
  for await (const part of keys) {
    checksum.addChecksum(part.checksum, part.bytes.length);
    yield part.bytes;
  }
  checksum.add(out.uint8(OPCODE.end).written());
  yield out.int64(checksum.value).written();
}

/** Writes the keys of a file. */
export class KeyWriter {
  readonly out = new RdbWriter();
  /** The number of keys that end in `out`. */
  keys = 0;
  private readonly format: RdbFormat;
  private readonly omissions: OmissionReport;
  private readonly encoding: Encoding;
  /** The selected database, or -1. */
  private database = -1;
  private unportableItems = 0;

  constructor(format: RdbFormat, omissions: OmissionReport) {
    this.format = format;
    this.omissions = omissions;
    this.encoding = { ...ENCODINGS[format], onUnportable: () => void this.unportableItems++ };
  }

  /** @param isInterleaved Whether the keys of another writer may come next in the file. */
  clear(isInterleaved: boolean): void {
    this.out.clear();
    this.keys = 0;
    if (isInterleaved) this.database = -1;
  }

  select(database: number): void {
    if (database !== this.database) this.out.uint8(OPCODE.selectDatabase).count((this.database = database));
  }

  beginValue(expiresAtMs: number | null): void {
    if (expiresAtMs !== null) this.out.uint8(OPCODE.expiryMs).time(expiresAtMs);
  }

  /** The caller may clear the output at every pause. */
  *write(key: CapturedKey): Paced<void> {
    const { out, omissions, encoding } = this;
    const { database, name, expiresAtMs, value } = key;
    this.select(database);
    if (!(value instanceof Uint8Array) && this.format === 'redis7') {
      if (value.of === 'hash' && value.count === undefined && (yield* writeFieldExpiry(out, value)))
        omissions.addTolerated('field-expiry', shown(key), 'only dcache restores its field TTLs (see --rdb-format)');
      if (value.of === 'stream' && value.byName !== undefined && (yield* needsActiveTimes(value.byName)))
        omissions.add(
          'metadata',
          shown(key),
          "its consumers' `inactive` time is saved as their `idle` time (see --rdb-format)",
        );
    }
    this.beginValue(expiresAtMs);
    yield* writeValue(out, value, encoding, name);
    if (this.unportableItems > 0 && encoding.hasShortBackLengths !== true)
      omissions.addTolerated(
        'type',
        shown(key),
        'it is saved, but crashes Redis 8.8 and Valkey 9.1 (see --rdb-format)',
      );
    this.unportableItems = 0;
    this.keys++;
  }
}

const shown = ({ database, name }: CapturedKey): Uint8Array => displayName(keyIn(database, name));

/** Returns whether any field has a TTL. */
function* writeFieldExpiry(out: RdbWriter, hash: CollectionSource): Paced<boolean> {
  const times = new RdbWriter();
  let hasAny = false;
  for (const { name, value, expiresAtMs } of hash.fields()) {
    if (expiresAtMs !== undefined) {
      if (times.length >= FIELD_EXPIRY_BYTES) writeAux(out, FIELD_EXPIRY_AUX, times.finishView());
      times.string(name).time(expiresAtMs);
      hasAny = true;
    }
    if (out.isPauseDue(name.length + value.length)) yield;
  }
  if (hasAny) writeAux(out, FIELD_EXPIRY_AUX, times.written());
  return hasAny;
}

function writeAux(out: RdbWriter, name: string, value: Uint8Array): void {
  out.uint8(OPCODE.aux).string(fromLatin1(name)).string(value);
}
