/** Implements the HyperLogLog commands. Unlike in Redis, PFCOUNT never stores its result, so that it stays a read. */
import { MalformedBytes } from '../../../base/byte-reader.js';
import { bytesEqual } from '../../../base/bytes.js';
import type { Paced } from '../../../base/paced.js';
import type { Keyspace } from '../../../core/store/keyspace.js';
import { estimate, HyperLogLog, isHyperLogLog, REGISTERS } from '../../../core/types/hyperloglog.js';
import {
  ALL_KEYS,
  arg,
  type Command,
  CommandError,
  type CommandRow,
  toCommand,
  word,
} from '../../definition/command.js';
import { OK, type Reply } from '../../resp/replies.js';
import { type CommandContext, type Handler, mapRequests } from '../../spec/handler.js';
import { writeString } from '../string/string-access.js';

const KEYS_PER_PIECE = 32;
/** Adding an element scans half of a sparse value on average, which is charged at this share of its size. */
const SPARSE_SCAN_SHARE = 1 / 8;

function read(keyspace: Keyspace, key: Uint8Array): Uint8Array | undefined {
  const { value } = keyspace.ask({ type: 'get', key });
  if (value === null || isHyperLogLog(value)) return value ?? undefined;
  throw new CommandError('WRONGTYPE Key is not a valid HyperLogLog string value.');
}

/** Stores the value and keeps its TTL. If its length is unchanged, only the bytes that differ are logged. */
function save(keyspace: Keyspace, key: Uint8Array, before: Uint8Array | undefined, { bytes }: HyperLogLog): void {
  if (before?.length !== bytes.length) return writeString(keyspace, key, bytes, { type: 'keep' });
  let [offset, end] = [0, bytesEqual(bytes, before) ? 1 : bytes.length];
  while (offset < end - 1 && bytes[offset] === before[offset]) offset++;
  while (offset < end - 1 && bytes[end - 1] === before[end - 1]) end--;
  keyspace.ask({ type: 'overwrite', key, offset, value: bytes.slice(offset, end) });
}

function unlessCorrupt<Result>(work: () => Result): Result {
  try {
    return work();
  } catch (error) {
    throw error instanceof MalformedBytes ? new CommandError('INVALIDOBJ Corrupted HLL object detected') : error;
  }
}

const add: Handler = (context, args) => {
  const key = arg(args, 0);
  const before = read(context.keyspace, key);
  const sketch = new HyperLogLog(before);
  let hasChanged = before === undefined;
  for (const element of args.slice(1)) {
    if (sketch.isSparse) context.charge?.(SPARSE_SCAN_SHARE * sketch.bytes.length);
    if (unlessCorrupt(() => sketch.add(element))) hasChanged = true;
  }
  if (!hasChanged) return 0;
  sketch.markStale();
  save(context.keyspace, key, before, sketch);
  context.notify('$', 'pfadd', key);
  return 1;
};

function* unionOf(
  context: CommandContext,
  keys: readonly Buffer[],
): Paced<{ registers: Uint8Array; hasDense: boolean }> {
  const registers = new Uint8Array(REGISTERS);
  let hasDense = false;
  context.charge?.(REGISTERS);
  for (let at = 0; at < keys.length; at += KEYS_PER_PIECE) {
    if (at > 0) yield;
    yield* mapRequests(context, keys.slice(at, at + KEYS_PER_PIECE), (key) => {
      const sketch = new HyperLogLog(read(context.keyspace, key));
      unlessCorrupt(() => sketch.mergeInto(registers));
      hasDense ||= !sketch.isSparse;
    });
  }
  return { registers, hasDense };
}

function* count(context: CommandContext, keys: readonly Buffer[]): Paced<Reply> {
  if (keys.length > 1) return estimate((yield* unionOf(context, keys)).registers);
  const sketch = new HyperLogLog(read(context.keyspace, arg(keys, 0)));
  context.charge?.(REGISTERS);
  return unlessCorrupt(() => sketch.count());
}

/** Raises the registers in order, so that a sparse value gets the same bytes as in Redis. */
function raiseEach(context: CommandContext, sketch: HyperLogLog, registers: Uint8Array): void {
  const own = sketch.mergeInto();
  if (bytesEqual(own, registers)) return;
  for (let index = 0; index < REGISTERS; index++) {
    if (registers[index] === own[index]) continue;
    if (sketch.isSparse) context.charge?.(SPARSE_SCAN_SHARE * sketch.bytes.length);
    sketch.raise(index, registers[index] ?? 0);
  }
}

function* merge(context: CommandContext, keys: readonly Buffer[]): Paced<Reply> {
  const key = arg(keys, 0);
  const { registers, hasDense } = yield* unionOf(context, keys);
  const before = read(context.keyspace, key);
  const sketch = new HyperLogLog(before);
  if (hasDense) sketch.setDense(registers);
  else raiseEach(context, sketch, registers);
  sketch.markStale();
  save(context.keyspace, key, before, sketch);
  context.notify('$', 'pfadd', key);
  return OK;
}

const debug: Handler = ({ keyspace }, args) => {
  const [action, key] = [word(args, 0), arg(args, 1)];
  const before = read(keyspace, key);
  if (before === undefined) throw new CommandError('ERR The specified key does not exist');
  const sketch = new HyperLogLog(before);
  const { isSparse } = sketch;
  if (action === 'encoding') return { type: 'status', text: isSparse ? 'sparse' : 'dense' };
  if (action !== 'todense' && action !== 'getreg')
    throw new CommandError('ERR Unknown PFDEBUG subcommand; use ENCODING, GETREG or TODENSE');
  unlessCorrupt(() => sketch.makeDense());
  if (isSparse) save(keyspace, key, before, sketch);
  return action === 'todense' ? Number(isSparse) : [...sketch.mergeInto()];
};

const ROWS: readonly CommandRow[] = [
  {
    name: 'pfadd',
    arity: -2,
    flags: ['write', 'denyoom', 'fast'],
    since: '2.8.9',
    usage: 'key [element ...]',
    summary: 'Adds elements to a HyperLogLog, and returns 1 if it has changed',
    elements: { start: () => 1, width: 1, reply: 'max' },
    handler: add,
  },
  {
    name: 'pfcount',
    arity: -2,
    flags: ['readonly'],
    keys: ALL_KEYS,
    since: '2.8.9',
    usage: 'key [key ...]',
    summary: 'Estimates the number of distinct elements in the union of HyperLogLogs',
    handler: count,
  },
  {
    name: 'pfmerge',
    arity: -2,
    flags: ['write', 'denyoom'],
    keys: ALL_KEYS,
    lookups: 'each',
    since: '2.8.9',
    usage: 'destination [source ...]',
    summary: 'Adds the elements of other HyperLogLogs to one',
    handler: merge,
  },
  {
    name: 'pfdebug',
    arity: 3,
    flags: ['write', 'denyoom'],
    keys: [2, 2, 1],
    since: '2.8.9',
    usage: '(ENCODING | GETREG | TODENSE) key',
    summary: 'Inspects a HyperLogLog, or makes it dense',
    handler: debug,
  },
];

export const HYPERLOGLOG_COMMANDS: readonly Command[] = ROWS.map((row) => toCommand('hyperloglog', row));
