/**
 * Keeps an import from outrunning compression in a cluster that has a memory limit (I78). It has a dictionary trained
 * before much is written, and bounds the bytes that the nodes have stored uncompressed and will compress later.
 * Without a limit it only has the first dictionary trained, because compressing a value later costs more than its import.
 */
import { DICTIONARY_TIMINGS } from '../../actors/compression/dictionary-trainer.js';
import type { Connection } from '../../admin/connection.js';
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { looksCompressible } from '../../core/compression/compressibility.js';
import { maxBulkBytes } from '../../protocol/bulk-sets.js';
import { type Field, fieldBytes } from '../../protocol/fields.js';
import { requestBytes } from '../../protocol/request-sizes.js';
import type { PackedBulkSet } from '../../protocol/requests.js';
import { callNode, trainDictionary } from '../../net/grpc/cluster-client.js';
import type { Dialer } from '../../net/security/dialer.js';
import type { Ask } from '../../service/ask.js';
import type { ClusterReport } from '../../service/reports/cluster-report.js';
import { callCluster } from '../../admin/call-cluster.js';
import { fetchCaughtUpReport } from '../../admin/report-source.js';
import { Retries } from '../retries.js';
import { valuesToTrainOn } from '../estimate/measure.js';
import {
  type DataSample,
  PART_BYTES,
  partOfFields,
  partOfString,
  type SampledKey,
  type ValuePart,
} from '../estimate/sample.js';
import { type BulkOptions, recordsIn } from './bulk-packer.js';
import type { KvRecord } from './record.js';
import { isTransient } from './record-writer.js';
import type { TransferHost } from '../host.js';

const { minStoredBytes } = DICTIONARY_TIMINGS;
/** An input that cannot be sampled ahead is trained on again whenever it has grown by this factor. */
const RETRAINING_FACTOR = 8;
/** Without a memory limit, a smaller input is not worth waiting for a trial. */
const MIN_UNPACED_TRAINING_BYTES = 4 * 1024 * 1024;
/** The share of the smallest memory limit that may await compression. */
const WINDOW_SHARE = 1 / 32;
const MIN_WINDOW_BYTES = 512 * 1024;
/** This covers a failover. */
const MAX_WAIT_MS = 30_000;

function compresses({ nodes }: ClusterReport): boolean {
  return nodes.some(({ up, settings }) => up && settings?.values.compression !== 'off');
}

export class ImportPacer implements BulkOptions {
  readonly maxBulkBytes: number;
  private readonly connection: Connection;
  /** The smallest memory limit, or Infinity if the import need not or cannot be paced. */
  private limitBytes: number;
  private readonly inFlight = new Set<Promise<unknown>>();
  private draining: Promise<void> | undefined;
  private windowBytes = 0;
  private inputBytes = 0;
  /** Infinity if there is no further training. */
  private trainAtBytes: number;

  private constructor(connection: Connection, cluster: ClusterReport) {
    const running = cluster.nodes.filter(({ up }) => up);
    // The given nodes may fail during the import.
    const endpoints = [connection.endpoints, ...running.map(({ clientAddress }) => clientAddress)].join(',');
    this.connection = { ...connection, endpoints };
    const limitBytes = Math.min(...running.map(({ capBytes }) => capBytes || Infinity));
    const mayTrain = compresses(cluster);
    this.limitBytes = mayTrain ? limitBytes : Infinity;
    this.trainAtBytes = !mayTrain ? Infinity : this.isActive ? minStoredBytes : MIN_UNPACED_TRAINING_BYTES;
    this.maxBulkBytes = maxBulkBytes(limitBytes);
  }

  static async open(connection: Connection, host: TransferHost): Promise<ImportPacer> {
    const pacer = new ImportPacer(connection, await fetchCaughtUpReport(connection));
    try {
      if (pacer.isActive) await pacer.drain();
    } catch (error) {
      if (!isDenied(error)) throw error;
      host.note('Without the role admin, the data may need memory for its uncompressed size.');
      pacer.limitBytes = pacer.trainAtBytes = Infinity;
    }
    return pacer;
  }

  get isActive(): boolean {
    return this.limitBytes < Infinity;
  }

  /** The bytes that may await compression. */
  get maxWindowBytes(): number {
    return Math.max(MIN_WINDOW_BYTES, WINDOW_SHARE * this.limitBytes);
  }

  /** Trains on a sample of the whole input, before any of it is written. */
  async beforeInput(keys: DataSample['keys']): Promise<void> {
    const bytes = keys.reduce((sum, { item, weight }) => sum + weight * item.scale * item.bytes.length, 0);
    if (this.isActive && bytes >= minStoredBytes)
      await this.train(
        keys.map(({ item }) => item),
        bytes,
      );
  }

  /** Trains on these records and the stored values, if that is due. */
  async beforeRecords(records: readonly KvRecord[], bulks: readonly PackedBulkSet[] = []): Promise<void> {
    if (this.trainAtBytes === Infinity) return;
    const compressible = records.filter(mayShrink);
    // The first string of a bulk set stands for all.
    const promising = bulks.filter((bulk) => recordsIn(bulk, 1).some(mayShrink));
    for (const record of compressible) this.inputBytes += bytesOf(record);
    for (const { packed } of promising) this.inputBytes += packed.bytes.length;
    if (this.inputBytes < this.trainAtBytes) return;
    const all = [...compressible, ...promising.flatMap((bulk) => recordsIn(bulk).filter(mayShrink))];
    await this.train(
      all.map((record) => ({ key: record.key, hasExpiry: false, ...partOfRecord(record) })),
      this.inputBytes,
    ).catch((error: unknown) => {
      // Without a limit, a user who may not train loses only time: the nodes soon do it themselves.
      if (this.isActive || !isDenied(error)) throw error;
    });
  }

  /** Paces replayed commands. Their values are known only once they are stored. */
  async afterCommands(bytes: number): Promise<void> {
    if (!this.isActive) return;
    if ((this.inputBytes += bytes) >= this.trainAtBytes) await this.train(undefined, this.inputBytes);
    if ((this.windowBytes += bytes) >= this.maxWindowBytes) await this.drain();
  }

  /** Returns a function like `ask` that waits while the window is full. */
  paced(ask: Ask): Ask {
    if (!this.isActive) return ask;
    return async (request) => {
      // A short string is compressed before it is stored.
      if (request.type === 'set' && request.value.length <= LIMITS.maxCompressedBytes) return ask(request);
      while (this.windowBytes >= this.maxWindowBytes) await this.drain();
      this.windowBytes += requestBytes(request);
      const answer = ask(request);
      this.inFlight.add(answer);
      return answer.finally(() => this.inFlight.delete(answer));
    };
  }

  private drain(): Promise<void> {
    return (this.draining ??= Promise.allSettled(this.inFlight)
      .then(() =>
        this.call((address, dialer) => callNode(address, 'awaitCompression', { isLocal: false }, MAX_WAIT_MS, dialer)),
      )
      .finally(() => {
        this.windowBytes = 0;
        this.draining = undefined;
      }));
  }

  /** @param coveredBytes How much of the input the trial stands for. */
  private async train(keys: readonly SampledKey[] | undefined, coveredBytes: number): Promise<void> {
    this.trainAtBytes = this.isActive ? RETRAINING_FACTOR * coveredBytes : Infinity;
    const values = keys && valuesToTrainOn(keys);
    if (values?.length === 0) return;
    await this.call((address, dialer) => trainDictionary(address, { isImport: true, values: values ?? [] }, dialer));
  }

  private async call(ask: (address: string, dialer: Dialer) => Promise<unknown>): Promise<void> {
    await new Retries(MAX_WAIT_MS, isTransient).run(() =>
      callCluster(this.connection, (address, _, dialer) => ask(address, dialer)),
    );
  }
}

const isDenied = (error: unknown): boolean => error instanceof DcacheError && error.code === 'NOT_ALLOWED';

/** The write of any other key reports the problem. */
const isStorable = ({ length }: Uint8Array): boolean => length > 0 && length <= LIMITS.maxKeyBytes;

function mayShrink({ key, value, fields, large }: KvRecord): boolean {
  return isStorable(key) && ((fields ?? large) !== undefined || looksCompressible(value));
}

/** The size of a large collection is unknown until it has been read. */
function bytesOf({ value, fields = [], large }: KvRecord): number {
  if (large !== undefined) return 'length' in large ? large.length : minStoredBytes;
  return fields.reduce((sum, field) => sum + fieldBytes(field), value.length);
}

function partOfRecord({ value, fields, large, of = 'hash' }: KvRecord): ValuePart {
  if (large !== undefined && 'length' in large) return partOfString(large);
  const all = large?.fields() ?? fields;
  if (all === undefined) return partOfString({ length: value.length, parts: () => [value] });
  const head: Field[] = [];
  let bytes = 0;
  for (const field of all) {
    if (field === undefined) continue;
    head.push(field);
    if ((bytes += fieldBytes(field)) >= PART_BYTES) break;
  }
  return partOfFields(of, head, 1);
}
