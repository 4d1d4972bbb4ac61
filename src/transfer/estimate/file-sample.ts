/**
 * Samples an RDB file, or the snapshot of an AOF, in one pass that decodes only the sampled values.
 *
 * Expiry is judged as of the time when the file was saved. Otherwise the keys of an old file would be missing from the
 * estimate, but not from the memory that Redis has recorded in it.
 */
import { formatBytes } from '../../base/amounts.js';
import { concatBytes } from '../../base/bytes.js';
import { DcacheError } from '../../base/errors.js';
import { featuresOf } from '../../base/features.js';
import { groupsOf } from '../../base/groups.js';
import { LIMITS } from '../../base/limits.js';
import { counted, OmissionReport } from '../../base/omission-report.js';
import { finished } from '../../base/paced.js';
import type { Progress } from '../../admin/progress.js';
import { NEWEST_CLUSTER_VERSION } from '../../core/cluster/cluster-version.js';
import { encodeFields, fieldBytes } from '../../core/store/collections/fields.js';
import type { DataType } from '../../core/store/data-types.js';
import { type RdbKey, RdbReader } from '../../redis/rdb/read-rdb.js';
import type { ScratchSpace } from '../../redis/scratch/scratch.js';
import { isFraming } from '../migrate/log-forms.js';
import { contentOf, mayExceedLimit } from '../records/encoded-records.js';
import { patchesOf } from '../records/long-strings.js';
import { storableOf } from '../restore/load-rdb.js';
import { type Input, visitFiles } from '../restore/redis-files.js';
import { PrioritySample } from './priority-sample.js';
import { type DataSample, KEY_COST_BYTES, partOf, SAMPLE_BYTES, type SampledKey } from './sample.js';

const FEATURES = featuresOf(NEWEST_CLUSTER_VERSION);
/** About what a record's header and index entry add to a key. It only affects the probability of being sampled. */
const RECORD_BYTES = 32;
/** Parts of this size take about as much memory together as their whole value. */
const MEASURED_BYTES = 1024 * 1024;
const KEYS_PER_UPDATE = 1024;
const BACKLOG_NOTE =
  'the memory of Redis includes its replication backlog; to exclude that, give the address of the server';
const AOF_REMEDY = 'run BGREWRITEAOF first, or give an RDB file or the address of the server';

/** Rejects with a DcacheError if the input is damaged, or has commands but no snapshot. */
export async function sampleFiles(input: Input, scratch: ScratchSpace, progress: Progress): Promise<DataSample> {
  const keys = new FileKeys();
  const notes: string[] = [];
  let redisBytes: number | undefined;
  let [commands, commandBytes] = [0, 0];
  await visitFiles(input.files, {
    onRdb: async (chunks, position) => {
      const reader = new RdbReader(FEATURES.consumerIndexes, scratch, FEATURES.largeElements);
      let savedAtMs: number | undefined;
      for await (const entry of reader.read(chunks)) {
        if (entry.type === 'metadata') keys.leftOut.add('metadata', entry.name, entry.description);
        if (entry.type !== 'key') continue;
        keys.add(entry, (savedAtMs ??= 1000 * (numberIn(reader, 'ctime') ?? Date.now() / 1000)));
        if (keys.seen % KEYS_PER_UPDATE === 0) progress.update(position + reader.offset, `${keys.seen} keys`);
      }
      redisBytes = numberIn(reader, 'used-mem');
      // Only a server that takes part in replication writes this field.
      if (redisBytes !== undefined && reader.aux.has('repl-id')) notes.push(BACKLOG_NOTE);
      return reader.rest;
    },
    onCommands: (batch, position) => {
      for (const { args } of batch.filter((command) => !isFraming(command.args))) {
        commands++;
        commandBytes += args.reduce((sum, { length }) => sum + length, 0);
      }
      progress.update(position, `${commands} commands`);
    },
    onTruncated: ({ name }) => notes.push(`${name} ends within a command or transaction`),
  });

  if (commands > 0) {
    const tail = `${counted(commands, 'command', 'commands')} (${formatBytes(commandBytes)})`;
    if (keys.seen === 0) {
      const problem = `${input.name} has ${tail} but no snapshot with keys, and an estimate does not replay commands`;
      throw new DcacheError('INVALID_ARGUMENT', `${problem}; ${AOF_REMEDY}`);
    }
    notes.push(`the estimate is for the AOF's snapshot, without the ${tail} after it; to include them, ${AOF_REMEDY}`);
  }
  if (redisBytes === undefined)
    notes.push('the file has no used-mem field, so the memory of Redis is unknown; give the address of the server');
  const { sample, counts, expired, leftOut } = keys;
  return { keys: sample.weighted(), counts, unsampledBytes: 0, redisBytes, expired, leftOut, notes };
}

function numberIn({ aux }: RdbReader, field: string): number | undefined {
  const number = Number(aux.get(field)?.toString());
  return number > 0 && Number.isFinite(number) ? number : undefined;
}

/**
 * Yields all that a restore writes for a key, in parts of bounded size.
 * @param maxSetBytes A longer string is written without its zeros.
 */
export function* allPartsOf(entry: RdbKey, maxSetBytes: number): Generator<SampledKey, void> {
  const { name, expiresAtMs = Infinity } = entry;
  const leftOut = new OmissionReport();
  const storable = storableOf(entry, FEATURES, { leftOut });
  if (storable === undefined || expiresAtMs <= Date.now()) return;
  const { key, value } = storable;
  if (mayExceedLimit(value, key) && !finished(contentOf(value, { key, name, features: FEATURES, leftOut }))) return;
  const part = { key, type: value.dataType, hasExpiry: expiresAtMs < Infinity, scale: 1 } as const;
  if (value.of !== undefined) {
    for (const fields of groupsOf(value.fields(), Infinity, MEASURED_BYTES, (field) => (field ? fieldBytes(field) : 0)))
      yield { ...part, bytes: encodeFields(fields.filter((field) => field !== undefined)) };
  } else if (value.length <= Math.min(maxSetBytes, LIMITS.maxValueBytes)) {
    yield { ...part, bytes: concatBytes([...value.parts()]) };
  } else {
    for (const patches of groupsOf(patchesOf(key, value), Infinity, MEASURED_BYTES, (patch) => patch.value.length))
      yield { ...part, bytes: concatBytes(patches.map((patch) => patch.value)) };
  }
}

export class FileKeys {
  seen = 0;
  readonly counts = new Map<DataType, number>();
  readonly expired = { before: 0, since: 0 };
  readonly leftOut = new OmissionReport();
  readonly sample = new PrioritySample<SampledKey>(
    SAMPLE_BYTES,
    ({ key, bytes }) => key.length + bytes.length + KEY_COST_BYTES,
  );
  private readonly nowMs = Date.now();

  add(entry: RdbKey, savedAtMs: number): void {
    const { leftOut, counts, expired } = this;
    const { name, expiresAtMs = Infinity } = entry;
    this.seen++;
    if (expiresAtMs <= savedAtMs) return void expired.before++;
    const storable = storableOf(entry, FEATURES, this);
    if (storable === undefined) return;
    const { key, value } = storable;
    if (mayExceedLimit(value, key) && !finished(contentOf(value, { key, name, features: FEATURES, leftOut }))) return;
    if (expiresAtMs <= this.nowMs) expired.since++;
    const type = value.dataType;
    counts.set(type, (counts.get(type) ?? 0) + 1);
    // The file may hold a value compressed.
    const size = RECORD_BYTES + key.length + Math.max(value.encodedBytes, value.maxStringBytes);
    this.sample.offer(size, () => ({ key: new Uint8Array(key), hasExpiry: expiresAtMs < Infinity, ...partOf(value) }));
  }
}
