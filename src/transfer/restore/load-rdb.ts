/** Loads an RDB file into a cluster, for `restore`, `kv load` and the snapshot of a migration. */
import type { Connection } from '../../admin/connection.js';
import { withClient } from '../../admin/with-client.js';
import { asBuffer } from '../../base/bytes.js';
import { DcacheError } from '../../base/errors.js';
import { counted, type OmissionReport } from '../../base/omission-report.js';
import type { Paced } from '../../base/paced.js';
import { inSlices } from '../../base/scheduling/slices.js';
import { countDatabases } from '../../client/databases.js';
import { requestsOf } from '../../client/hashes.js';
import { fieldBytes } from '../../protocol/fields.js';
import { ALL_DATABASES, DATABASES, keyIn } from '../../protocol/databases.js';
import type { EncodedValue } from '../../redis/rdb/encoded-value.js';
import { isBorrowed, type RdbKey, RdbReader } from '../../redis/rdb/read-rdb.js';
import type { ScratchSpace } from '../../redis/scratch/scratch.js';
import { Replayer } from '../migrate/replayer.js';
import { contentOf } from '../records/encoded-records.js';
import type { ImportPacer } from '../records/import-pacer.js';
import { BATCH_BYTES, BATCH_RECORDS } from '../records/read-records.js';
import type { KvRecord, RecordBatch } from '../records/record.js';
import type { WriterOptions } from '../records/record-writer.js';
import { setRecords } from '../records/set-records.js';
import type { TransferHost } from '../host.js';
import { type PackOptions, StringPacker } from './pack-strings.js';

export interface LoadOptions extends WriterOptions, PackOptions {
  readonly host: TransferHost;
  readonly connection: Connection;
  readonly leftOut: OmissionReport;
  readonly pacer: ImportPacer;
  readonly scratch: ScratchSpace;
  readonly onProgress: (bytes: number, keys: number) => void;
}

export interface Loaded {
  readonly loaded: number;
  readonly expired: number;
  /** The sources of the function libraries. */
  readonly libraries: readonly Buffer[];
  readonly aux: ReadonlyMap<string, Buffer>;
  /** The bytes that were read beyond the checksum. */
  readonly rest: Buffer;
}

export type TargetMode = 'empty' | 'merge' | 'replace';

/** Returns the number of keys in all databases. */
export async function countKeys(connection: Connection): Promise<number> {
  return (await withClient(connection, countDatabases)).reduce((sum, count) => sum + count, 0);
}

/** Checks that the cluster has no keys, or deletes them in all databases. Function libraries stay. */
export async function prepareTarget(connection: Connection, mode: TargetMode): Promise<void> {
  if (mode === 'merge') return;
  if (mode === 'replace') {
    await withClient(connection, (client) => requestsOf(client).ask({ type: 'flush', database: ALL_DATABASES }));
    return;
  }
  const keys = await countKeys(connection);
  if (keys === 0) return;
  throw new DcacheError(
    'INVALID_ARGUMENT',
    `the cluster has ${counted(keys, 'key', 'keys')}; pass --merge to overwrite only keys of the same name, or --replace to delete all keys first`,
  );
}

/** Loads keys and function libraries. Stops after the checksum, and leaves `input` open. */
export async function loadRdb(input: AsyncIterator<Buffer>, options: LoadOptions): Promise<Loaded> {
  const { connection, leftOut, onProgress } = options;
  const reader = new RdbReader(options.scratch);
  const libraries: Buffer[] = [];
  async function* batches(strings: StringPacker): AsyncGenerator<RecordBatch> {
    let records: KvRecord[] = [];
    let bytes = 0;
    let start = 0;
    for await (const entries of reader.readBatches(input, strings.tryAdd)) {
      const position = reader.offset;
      for (const entry of entries) {
        if (entry.type === 'library') libraries.push(entry.code);
        if (entry.type === 'metadata') leftOut.add(entry.omission, entry.name, entry.description);
        if (entry.type !== 'key') continue;
        const decoding = recordOf(entry, options);
        const first = decoding.next();
        // Most keys are decoded in one step, which is not worth a promise.
        const record = first.done === true ? first.value : await inSlices(decoding);
        if (record === undefined || typeof entry.value === 'string' || strings.tryAddRecord(record)) continue;
        const { key, value, fields, large } = record;
        bytes += key.length + value.length + (fields?.reduce((sum, field) => sum + fieldBytes(field), 0) ?? 0);
        if (large !== undefined) bytes += 'length' in large ? large.length : entry.value.encodedBytes;
        records.push(record);
        const isLent = large !== undefined && isBorrowed(entry);
        if (records.length < BATCH_RECORDS && bytes < BATCH_BYTES && !isLent) continue;
        yield { records, bulks: strings.take(), position, isBorrowed: isLent };
        [records, bytes, start] = [[], 0, position];
      }
      // A record is a view of its chunk, so the keys that were skipped take memory too.
      if (position - start < 2 * BATCH_BYTES && !strings.isFull) continue;
      yield { records, bulks: strings.take(), position };
      [records, bytes, start] = [[], 0, position];
    }
    yield { records, bulks: strings.take(), position: reader.offset };
  }
  const counts = await withClient(connection, (client) =>
    setRecords(
      client,
      batches(new StringPacker(requestsOf(client), options)),
      {
        update: (bytes, _, keys) => onProgress(bytes, keys),
        stop: () => undefined,
      },
      options,
    ),
  );
  await loadLibraries(libraries, options);
  return { ...counts, libraries, aux: reader.aux, rest: reader.rest };
}

export async function loadLibraries(
  codes: readonly Buffer[],
  { connection, leftOut }: Pick<LoadOptions, 'connection' | 'leftOut'>,
): Promise<void> {
  if (codes.length === 0) return;
  const command = ['FUNCTION', 'LOAD', 'REPLACE'].map((word) => Buffer.from(word));
  let replayer: Replayer | undefined;
  try {
    replayer = await Replayer.open(connection, leftOut);
    await replayer.apply(codes.map((code) => ({ args: [...command, code], endOffset: 0 })));
  } catch (error) {
    if (!(error instanceof DcacheError && (error.code === 'UNREACHABLE' || error.code === 'NOT_ALLOWED'))) throw error;
    // The keys need neither the Redis port nor this permission.
    for (const code of codes)
      leftOut.add('function', Buffer.from(/name=(\S+)/.exec(String(code))?.[1] ?? ''), error.message);
  } finally {
    replayer?.close();
  }
}

/**
 * Returns the key in the store's form, with its value. Returns undefined if the cluster has no place for it, whatever
 * its size, and reports that unless `onlyDatabase` excludes it.
 */
export function storableOf(
  entry: RdbKey,
  { leftOut, onlyDatabase }: Pick<LoadOptions, 'leftOut' | 'onlyDatabase'>,
): { readonly key: Buffer; readonly value: EncodedValue } | undefined {
  const { name, value } = entry;
  if (onlyDatabase !== undefined && entry.database !== onlyDatabase) return undefined;
  const database = onlyDatabase === undefined ? entry.database : 0;
  if (database >= DATABASES) return void leftOut.add('database', name, `the cluster has no database ${database}`);
  if (value === 'array') return void leftOut.add('type', name, 'dcache has no arrays');
  if (value === 'ReJSON-RL') return void leftOut.add('type', name, 'dcache reads documents only in encodings 2 to 4');
  if (typeof value === 'string') return void leftOut.add('type', name, `it has the module type ${value}`);
  if (name.length === 0) return void leftOut.addRefused(name, 'the key is empty');
  return { key: asBuffer(keyIn(database, name)), value };
}

/** Returns undefined for a key that is not loaded, and reports it unless `onlyDatabase` excludes it. */
export function* recordOf(
  entry: RdbKey,
  options: Pick<LoadOptions, 'leftOut' | 'onlyDatabase'>,
): Paced<KvRecord | undefined> {
  const { leftOut } = options;
  const { name, expiresAtMs } = entry;
  const storable = storableOf(entry, options);
  if (storable === undefined) return undefined;
  const { key, value } = storable;
  const content = yield* contentOf(value, { key, name, leftOut });
  if (content === undefined) return undefined;
  if (entry.hasModuleMetadata) leftOut.add('metadata', name, "a module's metadata is dropped");

  if (expiresAtMs === undefined) return { key, ttlMs: undefined, ...content };
  return { key, ttlMs: undefined, endsAtMs: expiresAtMs, ...content };
}
