/**
 * Validates and loads the files of Redis.
 *
 * The commands of an AOF assume an empty server: replaying INCR or RPUSH on an existing key gives a wrong value. In a
 * cluster that has keys, an extra pass therefore deletes the keys that the commands name. That also makes the whole
 * load repeatable, which is how it survives a failover, since a single command cannot be sent twice.
 *
 * A replay that depends on a pause of expiry, or changes whole databases, would affect other keys. It is refused if the
 * cluster has any, and keeps other clients from writing meanwhile (I195).
 */
import type { Connection } from '../../admin/connection.js';
import { withClient } from '../../admin/with-client.js';
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { OmissionReport, type Omission } from '../../base/omission-report.js';
import { forEachKey } from '../../client/multi-key.js';
import { DATABASES, keyIn } from '../../protocol/databases.js';
import { type RdbEntry, RdbReader } from '../../redis/rdb/read-rdb.js';
import type { OnShortString } from '../../redis/rdb/short-strings.js';
import type { ScratchSpace } from '../../redis/scratch/scratch.js';
import type { ClusterReport } from '../../service/reports/cluster-report.js';
import { fetchCaughtUpReport } from '../../admin/report-source.js';
import { allPartsOf, FileKeys } from '../estimate/file-sample.js';
import type { SampledKey } from '../estimate/sample.js';
import { ExclusiveImport } from '../migrate/exclusive-import.js';
import { isFraming, wordAt } from '../migrate/log-forms.js';
import { keysOf, Replayer } from '../migrate/replayer.js';
import { WriterRules } from '../migrate/server-rules.js';
import { Target } from '../migrate/target.js';
import { ImportPacer } from '../records/import-pacer.js';
import { isTransient, RecordWriter } from '../records/record-writer.js';
import { checkFit, limitedNodes, commandBytesOf } from './check-fit.js';
import { ExpiryHorizon } from './expiry-horizon.js';
import { FileLibraries } from './file-libraries.js';
import { countKeys, loadRdb, prepareTarget, type TargetMode } from './load-rdb.js';
import { awaitReleases, mayUseSlack, withSlack } from './make-room.js';
import { OmissionForecast, refuseOmissions } from './omission-forecast.js';
import { type Input, isAof, sizeOf, visitFiles, type Visitor, withCopy } from './redis-files.js';
import type { TransferHost } from '../host.js';

const MAX_REPLAYS = 3;
/** A replay counts as at least this fast, apart from a fixed time for failovers. */
const MIN_BYTES_PER_MS = 100;
const REPLAY_MARGIN_MS = 600_000;
/** The nodes' clocks may be ahead by this much. */
const CLOCK_MARGIN_MS = 60_000;
const DATABASE_COMMANDS: ReadonlySet<string> = new Set(['flushall', 'flushdb', 'swapdb']);

export interface RestoreOptions {
  readonly connection: Connection;
  readonly mode: TargetMode;
  readonly leftOut: OmissionReport;
  readonly allowed: readonly Omission[];
  readonly host: TransferHost;
  readonly scratch: ScratchSpace;
  /** The TTL for the keys of an RDB file that have none. */
  readonly ttlMs?: number | undefined;
}

type PacedOptions = RestoreOptions & { readonly pacer: ImportPacer };

export interface Restored {
  /** The numbers of keys of the RDB part that were set, and that had expired. */
  loaded: number;
  expired: number;
  /** The number of write commands in the AOF. */
  commands: number;
}

/** Nothing is written before all files have been validated, unless they can be read only once. */
export async function restoreFiles(input: Input, options: RestoreOptions): Promise<Restored> {
  const cluster = await fetchCaughtUpReport(options.connection);
  const mustFit = options.mode === 'replace' && limitedNodes(cluster, options.allowed).length > 0;
  const deletesKeys = options.mode === 'replace' && (await countKeys(options.connection)) > 0;
  const restore = (files: Input['files']): Promise<Restored> =>
    restoreInto(cluster, { ...input, files }, options, deletesKeys);
  const [file] = input.files;
  if (!(mustFit || deletesKeys) || file === undefined || file.size !== undefined) return restore(input.files);
  // A pipe must be validated and measured too before anything is deleted.
  return withCopy(file, options.scratch, (copy) => restore([copy]));
}

async function restoreInto(
  cluster: ClusterReport,
  input: Input,
  options: RestoreOptions,
  deletesKeys: boolean,
): Promise<Restored> {
  const { connection, host, mode, leftOut, allowed } = options;
  const hasCommands = input.files.some(isAof);
  const isSeekable = sizeOf(input.files) !== undefined;
  if (hasCommands && options.ttlMs !== undefined)
    throw new DcacheError('INVALID_ARGUMENT', `${input.name} is an AOF, to which --ttl cannot be applied`);
  if (mode === 'empty') await prepareTarget(connection, mode);
  const fileKeys = limitedNodes(cluster, []).length > 0 ? new FileKeys() : undefined;
  const forecast = deletesKeys ? new OmissionForecast() : undefined;
  const horizon = hasCommands ? new ExpiryHorizon(Date.now()) : undefined;
  const { databaseCommand, commandBytes = 0 } = isSeekable
    ? await validate(input, options, fileKeys, forecast, horizon)
    : {};
  if (forecast !== undefined) refuseOmissions(forecast.leftOut, allowed, host);
  const sample = fileKeys?.sample.weighted() ?? [];
  const reason = horizon && exclusiveReason(input, databaseCommand, horizon);
  const isMerged = hasCommands && mode === 'merge' && (await countKeys(connection)) > 0;
  if (isMerged && reason !== undefined) throw cannotMerge(input, reason);
  // Commands need the Redis port, so nothing is deleted unless it is reachable.
  if (hasCommands) (await Replayer.open(connection, leftOut)).close();
  let pacer = await ImportPacer.open(connection, host);
  const needsRoom = mode !== 'merge' && fileKeys !== undefined;
  const usesSlack = needsRoom && (await mayUseSlack(connection, cluster));
  if (mode === 'replace') {
    const read = (add: (part: SampledKey) => void): Promise<void> => readParts(input, { ...options, pacer }, add);
    await checkFit(sample, cluster, allowed, pacer, {
      usesSlack,
      commandBytes,
      whole: { bytes: sizeOf(input.files) ?? 0, read },
    });
  }
  const write = async (writer: RestoreOptions): Promise<Restored> => {
    for (let attempt = 1; ; attempt++) {
      const attemptOmissions = new OmissionReport();
      try {
        if (attempt > 1 && databaseCommand !== undefined) await prepareTarget(writer.connection, 'replace');
        else if (attempt > 1 || isMerged) await deleteNamedKeys(input, writer);
        if (attempt > 1) pacer = await ImportPacer.open(connection, host);
        await pacer.beforeInput(sample);
        const restored = await (hasCommands ? replay : load)(input, { ...writer, pacer, leftOut: attemptOmissions });
        leftOut.addAll(attemptOmissions);
        return restored;
      } catch (error) {
        if (!hasCommands || !isSeekable || !isTransient(error) || attempt === MAX_REPLAYS) throw error;
      }
    }
  };
  const exclusive = reason === undefined ? undefined : await ExclusiveImport.begin(connection, host);
  try {
    const writer = { ...options, connection: exclusive?.connection ?? connection };
    if (mode === 'replace') await prepareTarget(writer.connection, mode);
    // Another client may have written since the first count.
    else if (reason !== undefined && (await countKeys(connection)) > 0) throw cannotMerge(input, reason);
    if (needsRoom && cluster.mode === 'ecc') await awaitReleases(connection);
    const restored = await (usesSlack ? withSlack(connection, cluster, host, () => write(writer)) : write(writer));
    if (exclusive !== undefined) await exclusive.resume();
    else if (Date.now() + CLOCK_MARGIN_MS > (horizon?.untilMs ?? Infinity))
      throw new DcacheError(
        'OUTCOME_UNKNOWN',
        'the replay took so long that its keys may have expired early; repeat it',
      );
    return restored;
  } finally {
    await exclusive?.close();
  }
}

/** Returns why an AOF needs the cluster for itself, if it does. */
function exclusiveReason(
  { files }: Input,
  databaseCommand: string | undefined,
  { untilMs }: ExpiryHorizon,
): string | undefined {
  const bytes = sizeOf(files);
  if (bytes === undefined) return 'can be read only once';
  if (databaseCommand !== undefined) return `contains ${databaseCommand}`;
  if (untilMs > Date.now() + REPLAY_MARGIN_MS + bytes / MIN_BYTES_PER_MS) return undefined;
  return 'may use keys that expire before its replay ends';
}

function cannotMerge({ name }: Input, reason: string): DcacheError {
  return new DcacheError(
    'INVALID_ARGUMENT',
    `${name} is an AOF that ${reason}, so it cannot be merged with the cluster's keys; load an RDB file of its server, ` +
      'load it into an empty cluster, or use dcache restore --replace',
  );
}

const readRdb =
  (
    scratch: ScratchSpace,
    onEntry: (entry: RdbEntry) => void,
    onPosition: (position: number) => void,
    onShortString?: OnShortString,
    rules?: WriterRules,
  ): Visitor['onRdb'] =>
  async (chunks, position) => {
    const reader = new RdbReader(scratch);
    for await (const entries of reader.readBatches(chunks, onShortString)) {
      for (const entry of entries) onEntry(entry);
      onPosition(position + reader.offset);
    }
    rules?.identify(reader.aux);
    return reader.rest;
  };

/** Decodes everything, and samples the keys. `databaseCommand` names a command that changes a whole database. */
async function validate(
  { files }: Input,
  { allowed, host, scratch }: RestoreOptions,
  keys: FileKeys | undefined,
  forecast: OmissionForecast | undefined,
  horizon: ExpiryHorizon | undefined,
): Promise<{ readonly databaseCommand: string | undefined; readonly commandBytes: number }> {
  let commandBytes = 0;
  const progress = await host.startProgress(sizeOf(files), 'bytes');
  let found: string | undefined;
  try {
    await visitFiles(files, {
      onRdb: readRdb(
        scratch,
        (entry) => {
          if (forecast !== undefined) forecast.onEntry(entry);
          else if (entry.type === 'key' && typeof entry.value !== 'string') entry.value.validate();
          if (entry.type === 'key') keys?.add(entry, Date.now());
          horizon?.onEntry(entry);
        },
        (position) => progress.update(position, 'validating'),
        (string) => {
          horizon?.onString(string);
          keys?.addString(string);
          return true;
        },
        forecast?.rules,
      ),
      onCommands: (commands, position) => {
        for (const { args } of commands) commandBytes += commandBytesOf(args);
        for (const command of commands) forecast?.onCommand(command);
        for (const { args } of commands) horizon?.onCommand(args);
        found ??= commands.map(({ args }) => wordAt(args, 0)).find((name) => DATABASE_COMMANDS.has(name));
        progress.update(position, 'validating');
      },
      onTruncated: () => {
        if (allowed.includes('truncation')) return;
        throw new DcacheError('DATA_CORRUPT', 'the AOF is truncated; --allow truncation loads its complete commands');
      },
    });
    return { databaseCommand: found?.toUpperCase(), commandBytes };
  } catch (error) {
    if (!(error instanceof DcacheError)) throw error;
    throw new DcacheError(error.code, `${error.message} (none of it was loaded)`, { cause: error });
  } finally {
    progress.stop();
  }
}

async function readParts({ files }: Input, options: PacedOptions, add: (part: SampledKey) => void): Promise<void> {
  const progress = await options.host.startProgress(sizeOf(files), 'bytes');
  await visitFiles(files, {
    onRdb: readRdb(
      options.scratch,
      (entry) => {
        if (entry.type === 'key') for (const part of allPartsOf(entry, options.pacer.maxWindowBytes)) add(part);
      },
      (position) => progress.update(position, 'measuring'),
    ),
    onCommands: () => undefined,
    onTruncated: () => undefined,
  }).finally(() => progress.stop());
}

function deleteNamedKeys({ files }: Input, { connection, scratch }: RestoreOptions): Promise<void> {
  return withClient(connection, (client) => {
    const writer = new RecordWriter(client);
    let selected = 0;
    let isInTransaction = false;
    let keys: Uint8Array[] = [];
    return visitFiles(files, {
      onRdb: readRdb(
        scratch,
        () => undefined,
        () => undefined,
        () => true,
      ),
      onCommands: async (commands) => {
        // The keys of a transaction wait for its EXEC, which a truncated file may lack.
        let complete = 0;
        for (const { args } of commands) {
          const name = wordAt(args, 0);
          if (name === 'select') selected = Number(wordAt(args, 1));
          if (name === 'multi' || name === 'exec') isInTransaction = name === 'multi';
          for (const { database, key } of keysOf({ database: selected, name, args }) ?? [])
            if (database >= 0 && database < DATABASES && key.length > 0) keys.push(keyIn(database, key));
          if (!isInTransaction) complete = keys.length;
        }
        const storable = keys.slice(0, complete).filter(({ length }) => length <= LIMITS.maxKeyBytes);
        keys = keys.slice(complete);
        await forEachKey(storable, (key) => writer.delete(key));
      },
      // The load reports it.
      onTruncated: () => undefined,
    });
  });
}

async function replay(input: Input, options: PacedOptions): Promise<Restored> {
  const target = await Target.open(options.connection);
  try {
    return await load(input, options, target);
  } finally {
    target.close();
  }
}

async function load(
  { files }: Input,
  { connection, mode, leftOut, ttlMs, host, scratch, pacer }: PacedOptions,
  target?: Target,
): Promise<Restored> {
  const restored: Restored = { loaded: 0, expired: 0, commands: 0 };
  const rules = new WriterRules(leftOut);
  const replayer = target && Replayer.forFile(target, leftOut, rules);
  const ofFile = new FileLibraries();
  const progress = await host.startProgress(sizeOf(files), 'bytes');
  try {
    await visitFiles(files, {
      onRdb: async (chunks, position) => {
        const onProgress = (bytes: number, keys: number): void => progress.update(position + bytes, `${keys} keys`);
        const { loaded, expired, libraries, aux, rest } = await loadRdb(chunks, {
          connection,
          host,
          leftOut,
          scratch,
          pacer,
          // A merge must not expose a part of a string in place of an existing one.
          maxSetBytes: mode === 'merge' ? undefined : pacer.maxWindowBytes,
          isKnownToFit: mode === 'replace',
          ttlMs,
          keepsExpired: connection.isImport,
          onProgress,
        });
        restored.loaded += loaded;
        restored.expired += expired;
        for (const code of libraries) ofFile.onLoaded(code);
        rules.identify(aux);
        return rest;
      },
      onCommands: async (commands, position) => {
        await replayer?.apply(
          commands.flatMap((command) => ofFile.confine(command)).flatMap((command) => rules.translate(command)),
        );
        await pacer.afterCommands(commands.flatMap(({ args }) => args).reduce((sum, { length }) => sum + length, 0));
        restored.commands += commands.filter(({ args }) => !isFraming(args)).length;
        progress.update(position, `${restored.commands} commands`);
      },
      onTruncated: ({ name }) =>
        leftOut.add('truncation', Buffer.from(name), 'its last command or transaction is incomplete'),
    });
    return restored;
  } finally {
    progress.stop();
  }
}
