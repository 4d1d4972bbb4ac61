import { Args, Flags } from '@oclif/core';
import { stat } from 'node:fs/promises';
import { DcacheError, reasonOf } from '../../../base/errors.js';
import { BaseCommand, connectionFlags, parseDuration, withClient, type Connection } from '../../base-command.js';
import { ttlFlag, ttlOf } from '../../flags/kv-flags.js';
import { encodingNamed } from '../../../node/text-encoding.js';
import { startProgress } from '../../output/progress.js';
import type { RecordBatch } from '../../records/record.js';
import { featuresOf } from '../../../compat/features.js';
import { databaseOf } from '../../../store/databases.js';
import { openRecords, readBatches } from '../../records/read-records.js';
import { FORMATS, type RecordFormat, type Tell } from '../../records/fields.js';
import { setRecords } from '../../records/set-records.js';
import { isUrl, parseRedisAddress, type RedisAddress } from '../../redis-source/address.js';
import { RedisSource } from '../../redis-source/redis-source.js';
import { fetchReport } from '../../report-source.js';

export default class KvLoad extends BaseCommand {
  static override summary = 'Import keys from files or from a running Redis';
  static override description =
    'A file contains JSON lines as `kv dump` writes them: {"key": "fruit", "value": "cherry"} or {"key": ' +
    '"cart:7", "hash": {"apples": "2"}}, with keyBase64 and valueBase64 for binary data, db for a Redis ' +
    'database other than 0, and ttlMs for a TTL (or ttlSeconds, or ttl with a unit, like 12h). It may also ' +
    'be a JSON array of such records, an object like {"fruit": "cherry"}, or a table with the header ' +
    'key,value or key,value,ttlMs, separated by commas, semicolons, tabs or bars. YAML, .env and .properties ' +
    'files are recognized by their names. UTF-8 and UTF-16 are detected; other encodings need --encoding. If ' +
    'a key occurs several times, the last value wins. A malformed line stops the import; the lines before it ' +
    'are loaded.\n\nRedis exports must be JSON from redis-dump or rdb-tools, and memcached exports must come ' +
    'from memcached-tool.\n\nFrom a Redis, a Valkey, a whole Redis Cluster or the Redis port of another ' +
    'dcache, all keys except module types are copied, each into its database and with its remaining TTL: ' +
    'redis://[[user]:password@]host[:port][/database], or rediss:// for TLS. With a database number, only ' +
    'that database is copied, into database 0. The password can also be in REDISCLI_AUTH, which keeps it out ' +
    'of the process list. Other types are counted and skipped. The source keeps serving; writes during the ' +
    'import may or may not be copied.';
  static override examples = [
    '<%= config.bin %> kv load fruit.jsonl',
    '<%= config.bin %> kv load fruit.csv nuts.csv --ttl 1h',
    'ssh other dcache kv dump | <%= config.bin %> kv load -',
    '<%= config.bin %> kv load redis://10.0.0.9:6379',
  ];
  static override args = {
    file: Args.string({ description: 'one or more files, - for stdin, or redis://host:port', required: true }),
  };
  static override strict = false;
  static override flags = {
    ...connectionFlags,
    ...ttlFlag,
    format: Flags.option({
      options: FORMATS,
      description: 'file format; detected if omitted',
      env: 'DCACHE_FORMAT',
    })(),
    encoding: Flags.string({
      description: 'encoding of a file that is not UTF-8, like windows-1252, latin1 or shift_jis',
      env: 'DCACHE_ENCODING',
      helpValue: 'NAME',
    }),
  };

  async run(): Promise<object> {
    const { argv, flags } = await this.parse(KvLoad);
    const sources = argv.map(String);
    const ttlMs = ttlOf(flags);
    const notes: string[] = [];
    const load = async (batches: AsyncIterable<RecordBatch>, total: number | undefined): Promise<object> => {
      const startedAtMs = performance.now();
      const progress = await startProgress(total, !this.jsonEnabled());
      const known = knownDatabases(batches, flags);
      const { loaded, expired } = await withClient(flags, (client) => setRecords(client, known, ttlMs, progress));
      if (expired > 0)
        notes.push(`${expired} ${expired === 1 ? 'key has' : 'keys have'} expired since the dump: skipped`);
      const seconds = (performance.now() - startedAtMs) / 1000;
      this.log(`${loaded} ${loaded === 1 ? 'key' : 'keys'} set in ${seconds.toFixed(1)} s`);
      for (const note of notes) this.logToStderr(note);
      return { loaded, seconds, ...(notes.length > 0 ? { notes } : undefined) };
    };
    const url = sources.find(isUrl);
    if (url === undefined) {
      const encoding = flags.encoding === undefined ? undefined : checkEncoding(flags.encoding);
      const files = await Promise.all(sources.map(async (path) => ({ path, size: await sizeOf(path) })));
      const total = files.reduce((sum, { size }) => sum + (size ?? NaN), 0);
      const batches = batchesOf(files, { format: flags.format, encoding }, (note) => notes.push(note));
      return load(batches, Number.isNaN(total) ? undefined : total);
    }
    if (sources.length > 1)
      throw new DcacheError('INVALID_ARGUMENT', 'a running Redis must be the only source; remove the other arguments');

    const address = parseRedisAddress(url, process.env.REDISCLI_AUTH);
    const source = await openOther(address, flags);
    try {
      const result = await load(source.batches(), await source.count());
      for (const line of source.leftOut.lines()) this.log(line);
      return { ...result, ...source.leftOut.toJSON() };
    } finally {
      source.close();
    }
  }
}

interface LoadedFile {
  readonly path: string;
  /** Undefined for stdin. */
  readonly size: number | undefined;
}

/** Reads the files in sequence and yields their records in batches. */
async function* batchesOf(
  files: readonly LoadedFile[],
  how: { readonly format: RecordFormat | undefined; readonly encoding: string | undefined },
  tell: Tell,
): AsyncGenerator<RecordBatch, void, undefined> {
  let before = 0;
  for (const { path, size = 0 } of files) {
    const source = openRecords(path, how.format);
    const inFile = (note: string): void =>
      tell(files.length === 1 || note.startsWith(source.name) ? note : `${source.name}: ${note}`);
    for await (const { records, position } of readBatches({ ...source, encoding: how.encoding, tell: inFile })) {
      yield { records, position: before + position };
    }
    before += size;
  }
}

/**
 * Passes batches through, but rejects with INVALID_ARGUMENT before any key is set in a database that some nodes do not
 * support.
 */
async function* knownDatabases(batches: AsyncIterable<RecordBatch>, flags: Connection): AsyncGenerator<RecordBatch> {
  let isKnown = false;
  for await (const batch of batches) {
    if (!isKnown && batch.records.some(({ key }) => databaseOf(key) > 0)) {
      isKnown = featuresOf((await fetchReport(flags)).clusterVersion).databases;
      if (!isKnown) throw new DcacheError('INVALID_ARGUMENT', `there are keys in databases other than 0: ${NOT_YET}`);
    }
    yield batch;
  }
}

const NOT_YET =
  'these need release 0.3.0 on all nodes. `dcache cluster status` lists the older nodes; to load only ' +
  'database 0 of a Redis, append /0 to its address';

/**
 * Opens the source Redis. Throws INVALID_ARGUMENT if it is the target cluster itself, since the copy would undo
 * concurrent writes.
 */
async function openOther(address: RedisAddress, flags: Connection): Promise<RedisSource> {
  const source = await RedisSource.open(address, parseDuration('timeout', flags.timeout));
  try {
    const cluster = await source.dcacheCluster();
    if (cluster === undefined || cluster !== (await fetchReport(flags)).clusterId) return source;
    throw new DcacheError(
      'INVALID_ARGUMENT',
      'the source address belongs to the target cluster; specify a different target with --endpoints',
    );
  } catch (error) {
    source.close();
    throw error;
  }
}

function checkEncoding(name: string): string {
  const encoding = encodingNamed(name);
  if (encoding !== undefined) return encoding;
  throw new DcacheError(
    'INVALID_ARGUMENT',
    `--encoding is "${name}"; it must be one like windows-1252, latin1 or utf-16le`,
  );
}

/**
 * Returns the file size in bytes, or undefined for stdin. Throws INVALID_ARGUMENT for a missing file, before any other
 * file is loaded.
 */
async function sizeOf(path: string): Promise<number | undefined> {
  if (path === '-') return undefined;
  try {
    return (await stat(path)).size;
  } catch (error) {
    const problem = /:\d+$/.test(path)
      ? 'there is no such file; write a Redis address as redis://host:port'
      : `${path} cannot be read: ${reasonOf(error)}`;
    throw new DcacheError('INVALID_ARGUMENT', problem, { cause: error });
  }
}
