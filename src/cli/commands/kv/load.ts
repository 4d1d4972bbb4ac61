import { Args, Flags } from '@oclif/core';
import { parseDuration, type Connection } from '../../../admin/connection.js';
import { withClient } from '../../../admin/with-client.js';
import { DcacheError } from '../../../base/errors.js';
import { counted, OmissionReport } from '../../../base/omission-report.js';
import { databaseOf, keyIn, nameOf } from '../../../protocol/databases.js';
import { encodingNamed } from '../../../transfer/records/source-text.js';
import { BaseCommand, connectionFlags } from '../../base-command.js';
import { allowFlag } from '../../flags/allow-flag.js';
import { DB_RANGE, ttlOf } from '../../flags/kv-flags.js';
import { scratchOf, tempDirFlag } from '../../flags/temp-dir-flag.js';
import type { ProgressUnit } from '../../../base/progress-bar.js';
import { fetchReport } from '../../../admin/report-source.js';
import { FORMATS, type OnNote } from '../../../transfer/records/fields.js';
import { ImportPacer } from '../../../transfer/records/import-pacer.js';
import { readBatches, type RecordSource } from '../../../transfer/records/read-records.js';
import type { RecordBatch } from '../../../transfer/records/record.js';
import { setRecords } from '../../../transfer/records/set-records.js';
import { isUrl, parseRedisAddress, type RedisAddress } from '../../../transfer/redis-source/address.js';
import { RedisSource } from '../../../transfer/redis-source/redis-source.js';
import { watchEvictions } from '../../../transfer/restore/evictions.js';
import { loadLibraries } from '../../../transfer/restore/load-rdb.js';
import { type Input, type InputFile, isPipe, openInput, sizeOf } from '../../../transfer/restore/redis-files.js';
import { type Restored, restoreFiles } from '../../../transfer/restore/restore-files.js';
import { inputSourceOf, terminalHost } from '../../output/terminal-host.js';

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
    'are loaded.\n\nRDB and AOF files and AOF directories are loaded as by `restore --merge`. Other ' +
    'Redis exports must be JSON from redis-dump or rdb-tools, and memcached exports must come ' +
    'from memcached-tool.\n\nFrom a Redis, a Valkey, a whole Redis Cluster or the Redis port of another ' +
    'dcache, all keys except those of modules other than JSON are copied, each into its database and with its ' +
    'remaining TTL: ' +
    'redis://[[user]:password@]host[:port][/database], or rediss:// for TLS. With a database number, only ' +
    'that database is copied, into database 0. The password can also be in REDISCLI_AUTH, which keeps it out ' +
    'of the process list. Other types are counted and skipped. The source keeps serving; writes during the ' +
    'import may or may not be copied.\n\nIf data is left out or changed, the exit code is 6 ' +
    'unless --allow names the kind. Unknown columns, and rows without a key or a value, are only reported, unless ' +
    '--strict is given.';
  static override examples = [
    '<%= config.bin %> kv load fruit.jsonl',
    '<%= config.bin %> kv load fruit.csv nuts.csv --ttl 1h',
    'ssh other dcache kv dump | <%= config.bin %> kv load -',
    '<%= config.bin %> kv load redis://10.0.0.9:6379',
  ];
  static override args = {
    file: Args.string({
      description: 'one or more files, which may be gzipped, - for stdin, or redis://host:port',
      required: true,
    }),
  };
  static override strict = false;
  static override flags = {
    ...connectionFlags,
    ttl: Flags.string({
      description: 'TTL of the keys that have none in the source, like 500ms, 30s, 12h or 7d',
      env: 'DCACHE_TTL',
      helpValue: 'TIME',
    }),
    db: Flags.integer({
      ...DB_RANGE,
      description: 'load the keys, which must come from one database, into this one; not for RDB and AOF files',
    }),
    format: Flags.option({
      options: FORMATS,
      description: 'file format, detected if omitted; in a table, quotes belong to the values',
      env: 'DCACHE_FORMAT',
    })(),
    encoding: Flags.string({
      description: 'encoding of a file that is not UTF-8, like windows-1252, latin1 or shift_jis',
      env: 'DCACHE_ENCODING',
      helpValue: 'NAME',
    }),
    strict: Flags.boolean({ description: 'also fail for unknown columns, and for rows without a key or a value' }),
    ...tempDirFlag,
    ...allowFlag,
  };

  async run(): Promise<object> {
    const { argv, flags } = await this.parse(KvLoad);
    const sources = argv.map(String);
    const ttlMs = ttlOf(flags);
    const notes: string[] = [];
    const startedAtMs = performance.now();
    const host = terminalHost(!this.jsonEnabled());
    const sum: Restored = { loaded: 0, expired: 0, commands: 0 };
    const add = ({ loaded = 0, expired = 0, commands = 0 }: Partial<Restored>): void => {
      sum.loaded += loaded;
      sum.expired += expired;
      sum.commands += commands;
    };
    let reportEvictions: Promise<EvictionReporter | undefined> | undefined;
    const beforeWrite = (): Promise<unknown> => (reportEvictions ??= tryWatchEvictions(flags, notes));
    const load = async (
      batches: AsyncIterable<RecordBatch>,
      total: number | undefined,
      unit: ProgressUnit,
    ): Promise<void> => {
      const pacer = await ImportPacer.open(flags, host);
      const progress = await host.startProgress(total, unit);
      const moved = flags.db === undefined ? batches : intoDatabase(flags.db, batches);
      add(await withClient(flags, (client) => setRecords(client, moved, progress, { host, ttlMs, pacer })));
    };
    const finish = async (omissions: OmissionReport, isRedisSource: boolean): Promise<object> => {
      const addEvictions = await reportEvictions;
      await addEvictions?.(omissions);
      const result = this.report(sum, (performance.now() - startedAtMs) / 1000, notes);
      for (const line of omissions.lines()) this.log(line);
      omissions.check(flags.allow, false, result);
      return isRedisSource || flags.strict ? { ...result, ...omissions.toJSON() } : result;
    };
    const url = sources.find(isUrl);
    if (url === undefined) {
      const encoding = flags.encoding === undefined ? undefined : checkEncoding(flags.encoding);
      const leftOut = new OmissionReport();
      const onNote: OnNote = (note, omission, isTolerated = false) => {
        notes.push(note);
        if (omission !== undefined && (flags.strict || !isTolerated)) leftOut.mark(omission, false);
      };
      const libraries: Buffer[] = [];
      const onLibrary = (code: Buffer): void => void libraries.push(code);
      const options = {
        connection: flags,
        mode: 'merge',
        leftOut,
        allowed: flags.allow,
        ttlMs,
        host,
        scratch: scratchOf(flags),
      } as const;
      let isRedisSource = false;
      for await (const input of inputsOf(sources)) {
        if (input.isRedisSource && flags.db !== undefined)
          throw new DcacheError('INVALID_ARGUMENT', 'the keys of RDB and AOF files keep their databases; omit --db');
        isRedisSource ||= input.isRedisSource;
        await beforeWrite();
        if (input.isRedisSource) add(await restoreFiles(input, options));
        else
          await load(
            batchesOf(input.files, { format: flags.format, encoding, onLibrary }, onNote),
            sizeOf(input.files),
            'bytes',
          );
        await loadLibraries(libraries.splice(0), options);
      }
      return finish(leftOut, isRedisSource);
    }
    if (sources.length > 1)
      throw new DcacheError('INVALID_ARGUMENT', 'a running Redis must be the only source; remove the other arguments');

    const address = parseRedisAddress(url, process.env.REDISCLI_AUTH);
    const source = await openRedisSource(address, flags);
    try {
      await beforeWrite();
      await load(source.batches(scratchOf(flags)), source.count(), 'keys');
      await loadLibraries([...(await source.primaries.libraries()).values()], {
        connection: flags,
        leftOut: source.leftOut,
      });
      source.reportHidden();
      return await finish(source.leftOut, true);
    } finally {
      source.close();
    }
  }

  private report({ loaded, expired, commands }: Restored, seconds: number, fileNotes: readonly string[]): object {
    const notes = [...fileNotes];
    if (expired > 0) notes.push(`${counted(expired, 'key has', 'keys have')} expired since the dump: skipped`);
    const replayed = commands === 0 ? '' : ` and ${counted(commands, 'command', 'commands')} replayed`;
    this.log(`${counted(loaded, 'key', 'keys')} set${replayed} in ${seconds.toFixed(1)} s`);
    for (const note of notes) this.logToStderr(note);
    return { loaded, seconds, ...(commands > 0 && { commands }), ...(notes.length > 0 && { notes }) };
  }
}

type EvictionReporter = Awaited<ReturnType<typeof watchEvictions>>;

/** A user who may write keys need not be allowed to read the nodes' counters, unless the load is strict. */
async function tryWatchEvictions(
  flags: Connection & { readonly strict: boolean },
  notes: string[],
): Promise<EvictionReporter | undefined> {
  try {
    return await watchEvictions(flags);
  } catch (error) {
    if (flags.strict || !(error instanceof DcacheError && error.code === 'NOT_ALLOWED')) throw error;
    notes.push(`evictions were not checked: ${error.message}`);
    return undefined;
  }
}

/** Opens all files before any is loaded, but a pipe only when it is next, since one program may fill several in order. */
async function* inputsOf(paths: readonly string[]): AsyncGenerator<Input> {
  const opened: (Input | string)[] = [];
  for (const path of paths) opened.push(path === '-' || (await isPipe(path)) ? path : await openInput(path));
  const files: Input[] = [];
  for (const each of opened) {
    if (typeof each !== 'string') files.push(each);
    else {
      yield* joinTextFiles(files.splice(0));
      yield await openInput(inputSourceOf(each));
    }
  }
  yield* joinTextFiles(files);
}

/** Joins adjacent text files, so that they share a progress bar and a count of keys. */
function joinTextFiles(inputs: readonly Input[]): readonly Input[] {
  const joined: Input[] = [];
  for (const input of inputs) {
    const previous = !input.isRedisSource && joined.at(-1)?.isRedisSource === false ? joined.pop() : undefined;
    joined.push({ ...input, files: [...(previous?.files ?? []), ...input.files] });
  }
  return joined;
}

/** Reads the files in sequence and yields their records in batches. */
async function* batchesOf(
  files: readonly InputFile[],
  options: Pick<RecordSource, 'format' | 'encoding' | 'onLibrary'>,
  onNote: OnNote,
): AsyncGenerator<RecordBatch, void, undefined> {
  let before = 0;
  for (const file of files) {
    const { name, size = 0 } = file;
    const source = { ...options, name, stream: file.open() };
    const inFile: OnNote = (note, ...omission) =>
      onNote(files.length === 1 || note.startsWith(name) ? note : `${name}: ${note}`, ...omission);
    for await (const { records, position } of readBatches({ ...source, onNote: inFile })) {
      yield { records, position: before + position };
    }
    before += size;
  }
}

/** Rejects with INVALID_ARGUMENT at a second source database, whose keys could overwrite those of the first. */
async function* intoDatabase(database: number, batches: AsyncIterable<RecordBatch>): AsyncGenerator<RecordBatch> {
  let source: number | undefined;
  for await (const { records, position } of batches) {
    const moved = records.map((record) => {
      const own = databaseOf(record.key);
      source ??= own;
      if (own === source) return { ...record, key: Buffer.from(keyIn(database, nameOf(record.key))) };
      throw new DcacheError(
        'INVALID_ARGUMENT',
        `--db would merge the databases ${source} and ${own}; load one at a time`,
      );
    });
    yield { records: moved, position };
  }
}

/**
 * Opens the source Redis. Throws INVALID_ARGUMENT if it is the target cluster itself, since the copy would undo
 * concurrent writes.
 */
async function openRedisSource(address: RedisAddress, flags: Connection): Promise<RedisSource> {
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
