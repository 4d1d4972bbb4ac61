/**
 * Samples RDB files, or the snapshots of AOFs, in one pass that decodes only the sampled values.
 *
 * Expiry is judged as of the time when the file was saved. Otherwise the keys of an old file would be missing from the
 * estimate, but not from the memory that Redis has recorded in it.
 */
import { amount, formatBytes } from '../../base/amounts.js';
import { concatBytes } from '../../base/bytes.js';
import { DcacheError } from '../../base/errors.js';
import { groupsOf } from '../../base/groups.js';
import { LIMITS } from '../../base/limits.js';
import { counted, OmissionReport } from '../../base/omission-report.js';
import { finished } from '../../base/paced.js';
import { SLOT_COUNT, slotOf } from '../../base/slots.js';
import type { Progress } from '../../base/progress-bar.js';
import { encodeFields, fieldBytes } from '../../protocol/fields.js';
import type { DataType } from '../../protocol/data-types.js';
import { type RdbKey, RdbReader } from '../../redis/rdb/read-rdb.js';
import type { ShortString } from '../../redis/rdb/short-strings.js';
import type { ScratchSpace } from '../../redis/scratch/scratch.js';
import { isFraming } from '../migrate/log-forms.js';
import { contentOf, mayExceedLimit } from '../records/encoded-records.js';
import { patchesOf } from '../records/long-strings.js';
import { storableOf } from '../restore/load-rdb.js';
import { type Input, sizeOf, visitFiles } from '../restore/redis-files.js';
import { PrioritySample } from './priority-sample.js';
import { type DataSample, KEY_COST_BYTES, partOf, partOfString, SAMPLE_BYTES, type SampledKey } from './sample.js';

/** About what a record's header and index entry add to a key. It only affects the probability of being sampled. */
const RECORD_BYTES = 32;
/** Parts of this size take about as much memory together as their whole value. */
const MEASURED_BYTES = 1024 * 1024;
const KEYS_PER_UPDATE = 1024;
/** A large cluster has keys in nearly every slot. */
const MIN_COVERED_SHARE = 0.99;
const BACKLOG_NOTE =
  'the memory of the source includes its replication backlog; to exclude that, give the address of the server';
const AOF_REMEDY = 'run BGREWRITEAOF first, or give an RDB file or the address of the server';

/**
 * Samples the inputs as the shards of one cluster. Rejects with a DcacheError if one is damaged, or has commands but no
 * snapshot.
 */
export async function sampleFiles(
  inputs: readonly Input[],
  scratch: ScratchSpace,
  progress: Progress,
): Promise<DataSample> {
  const keys = new FileKeys();
  const shards: Shard[] = [];
  for (const [i, input] of inputs.entries()) {
    const doneBytes = sizeOf(inputs.slice(0, i).flatMap(({ files }) => files)) ?? 0;
    shards.push(await readShard(input, keys, scratch, (bytes, note) => progress.update(doneBytes + bytes, note)));
  }
  const usedBytes = shards.reduce((sum, { usedBytes: bytes = NaN }) => sum + bytes, 0);
  const { sample, counts, expired, leftOut } = keys;
  return {
    keys: sample.weighted(),
    counts,
    unsampledBytes: 0,
    redisBytes: Number.isNaN(usedBytes) ? undefined : usedBytes,
    expired,
    leftOut,
    notes: [...new Set(shards.flatMap(({ notes }) => notes)), ...coverageNotes(shards)],
  };
}

interface Shard {
  readonly name: string;
  usedBytes: number | undefined;
  /** The slots that have keys, if the file is from a Redis Cluster. */
  readonly slots: Set<number>;
  readonly notes: string[];
}

async function readShard(
  input: Input,
  keys: FileKeys,
  scratch: ScratchSpace,
  update: Progress['update'],
): Promise<Shard> {
  const shard: Shard = { name: input.name, usedBytes: undefined, slots: new Set(), notes: [] };
  const { notes } = shard;
  const seenBefore = keys.seen;
  let [commands, commandBytes] = [0, 0];
  await visitFiles(input.files, {
    onRdb: async (chunks, position) => {
      const reader = new RdbReader(scratch);
      let savedAtMs: number | undefined;
      for await (const entry of reader.read(chunks)) {
        if (entry.type === 'metadata') keys.leftOut.add(entry.omission, entry.name, entry.description);
        if (entry.type !== 'key') continue;
        if (reader.hasSlotInfo) shard.slots.add(slotOf(entry.name));
        keys.add(entry, (savedAtMs ??= 1000 * (numberIn(reader, 'ctime') ?? Date.now() / 1000)));
        if (keys.seen % KEYS_PER_UPDATE === 0) update(position + reader.offset, `${keys.seen} keys`);
      }
      shard.usedBytes = numberIn(reader, 'used-mem');
      // Only a server that takes part in replication writes this field.
      if (shard.usedBytes !== undefined && reader.aux.has('repl-id')) notes.push(BACKLOG_NOTE);
      return reader.rest;
    },
    onCommands: (batch, position) => {
      for (const { args } of batch.filter((command) => !isFraming(command.args))) {
        commands++;
        commandBytes += args.reduce((sum, { length }) => sum + length, 0);
      }
      update(position, `${commands} commands`);
    },
    onTruncated: ({ name }) => notes.push(`${name} ends within a command or transaction`),
  });

  if (commands > 0) {
    const tail = `${counted(commands, 'command', 'commands')} (${formatBytes(commandBytes)})`;
    if (keys.seen === seenBefore) {
      const problem = `${input.name} has ${tail} but no snapshot with keys, and an estimate does not replay commands`;
      throw new DcacheError('INVALID_ARGUMENT', `${problem}; ${AOF_REMEDY}`);
    }
    notes.push(`the estimate is for the AOF's snapshot, without the ${tail} after it; to include them, ${AOF_REMEDY}`);
  }
  if (shard.usedBytes === undefined)
    notes.push(
      `${input.name} has no used-mem field, so the memory of the source is unknown; give the address of the server, or --data-size`,
    );
  return shard;
}

/** Points out files of a Redis Cluster that may be missing, or that hold the same keys. */
function coverageNotes(shards: readonly Shard[]): readonly string[] {
  const owners = new Map<number, string>();
  const notes = new Set<string>();
  for (const { name, slots } of shards)
    for (const slot of slots) {
      const other = owners.get(slot);
      if (other === undefined) owners.set(slot, name);
      else
        notes.add(`${other} and ${name} have keys of the same slots, and both count; leave out the files of replicas`);
    }
  if (owners.size > 0 && owners.size < MIN_COVERED_SHARE * SLOT_COUNT) {
    const covered = `has keys in ${amount(owners.size)} of ${amount(SLOT_COUNT)} slots`;
    notes.add(`the data is from a Redis Cluster, and ${covered}; be sure to give the files of all primaries`);
  }
  return [...notes];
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
  const storable = storableOf(entry, { leftOut });
  if (storable === undefined || expiresAtMs <= Date.now()) return;
  const { key, value } = storable;
  if (mayExceedLimit(value, key) && !finished(contentOf(value, { key, name, leftOut }))) return;
  const part = { key, type: value.dataType, hasExpiry: expiresAtMs < Infinity, scale: 1 } as const;
  if (value.of !== undefined) {
    for (const fields of groupsOf(value.fields(), Infinity, MEASURED_BYTES, (field) => (field ? fieldBytes(field) : 0)))
      yield { ...part, bytes: encodeFields(fields.filter((field) => field !== undefined)) };
  } else if (value.length <= Math.min(maxSetBytes, LIMITS.maxAssembledBytes)) {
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
  private offered: ShortString | undefined;

  add(entry: RdbKey, savedAtMs: number): void {
    const { leftOut, counts, expired } = this;
    const { name, expiresAtMs = Infinity } = entry;
    this.seen++;
    if (expiresAtMs <= savedAtMs) return void expired.before++;
    const storable = storableOf(entry, this);
    if (storable === undefined) return;
    const { key, value } = storable;
    if (mayExceedLimit(value, key) && !finished(contentOf(value, { key, name, leftOut }))) return;
    if (expiresAtMs <= this.nowMs) expired.since++;
    const type = value.dataType;
    counts.set(type, (counts.get(type) ?? 0) + 1);
    // The file may hold a value compressed.
    const size = RECORD_BYTES + key.length + Math.max(value.encodedBytes, value.maxStringBytes);
    this.sample.offer(size, () => ({ key: new Uint8Array(key), hasExpiry: expiresAtMs < Infinity, ...partOf(value) }));
  }

  /** Works like `add` for a key that is to be restored now. It only extends the sample. */
  addString(string: ShortString): void {
    if (string.expiresAtMs <= this.nowMs) return;
    string.moveTo(string.database);
    this.offered = string;
    this.sample.offer(
      RECORD_BYTES + string.keyEnd - string.keyStart + string.valueEnd - string.valueStart,
      this.copyOffered,
    );
  }

  private readonly copyOffered = (): SampledKey => {
    const { keyBytes, keyStart, keyEnd, valueBytes, valueStart, valueEnd, expiresAtMs } = this.offered!;
    const value = valueBytes.slice(valueStart, valueEnd);
    const part = partOfString({ length: value.length, parts: () => [value] });
    return { key: keyBytes.slice(keyStart, keyEnd), hasExpiry: expiresAtMs < Infinity, ...part };
  };
}
