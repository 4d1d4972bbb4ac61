/** Recognises the files of Redis, and reads them in order: an RDB file, an AOF, or the parts that a manifest lists. */
import { createReadStream } from 'node:fs';
import { readdir, readFile, stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { Readable } from 'node:stream';
import { DcacheError } from '../../base/errors.js';
import { quoted } from '../../base/shell-words.js';
import { parseManifest } from '../../redis/rdb/aof-manifest.js';
import { readCommands, type ReplayCommand } from '../../redis/rdb/read-commands.js';
import { RDB_MAGIC } from '../../redis/rdb/read-rdb.js';
import { Scratch, type ScratchSpace } from '../../redis/scratch/scratch.js';
import { wordAt } from '../migrate/log-forms.js';
import { withHead } from '../records/source-text.js';
import { gunzip, GZIP_MAGIC } from './gunzip.js';

/** This many bytes include the AUX fields at the start of an RDB file. */
const HEAD_BYTES = 512;
const CHUNK_BYTES = 256 * 1024;
const AOF_START = /^(?:#TS:\d+\r\n)*\*\d+\r\n\$\d+\r\n/;
const MANIFEST_START = /^(?:#.*\n)*file .+ seq \d+ type /;
/** The AUX fields, with the value 1, of an RDB file that commands may follow. */
const AOF_MARKS = ['aof-preamble\xc0\x01', 'aof-base\xc0\x01'];
/** The marks of POSIX and GNU archives, which follow the name and attributes of the first member. */
const TAR_MARKS = ['ustar\0', 'ustar  \0'];
const TAR_MARK_OFFSET = 257;
const AOF_PART = /\.\d+\.(?:base\.(?:rdb|aof)|incr\.aof)$/;

/** The content of a file, which is decompressed if the file is gzipped. */
export interface InputFile {
  readonly name: string;
  /** The first bytes, in Latin-1. */
  readonly head: string;
  /** Undefined for stdin or a pipe, which can be opened only once. */
  readonly size: number | undefined;
  open(): AsyncIterable<Buffer>;
}

/** One argument of a command. Only a multi-part AOF has several files. */
export interface Input {
  readonly name: string;
  readonly isRedisSource: boolean;
  readonly files: readonly InputFile[];
}

export const isAof = ({ head }: InputFile): boolean =>
  !RDB_MAGIC.test(head) || AOF_MARKS.some((mark) => head.includes(mark));

/** Returns the total size, or undefined if it is unknown. */
export function sizeOf(files: readonly InputFile[]): number | undefined {
  const total = files.reduce((sum, { size = NaN }) => sum + size, 0);
  return Number.isNaN(total) ? undefined : total;
}

/** The path of a file or directory, or the content of stdin. */
export type InputSource = string | AsyncIterable<Buffer>;

export async function openInput(source: InputSource): Promise<Input> {
  const path = typeof source === 'string' ? source : 'stdin';
  try {
    if (source === path && (await stat(path)).isDirectory()) return await openDirectory(path);
    const file = await openFile(source);
    if (MANIFEST_START.test(file.head)) {
      if (file.size !== undefined) return await openManifest(path);
      throw new DcacheError('INVALID_ARGUMENT', `${file.name} is an AOF manifest; name its directory instead`);
    }
    if (AOF_PART.test(path)) await refuseSinglePart(path);
    const isRedisSource = RDB_MAGIC.test(file.head) || AOF_START.test(file.head);
    if (!isRedisSource) refuseArchive(file);
    return { name: file.name, isRedisSource, files: [file] };
  } catch (error) {
    throw unreadable(path, error);
  }
}

/** Works like `openInput`, and rejects anything but the files of Redis. */
export async function openRedisInput(source: InputSource): Promise<Input> {
  const input = await openInput(source);
  if (input.isRedisSource) return input;
  if (input.files[0]?.head === '') throw new DcacheError('DATA_CORRUPT', `${input.name} is empty`);
  throw new DcacheError(
    'INVALID_ARGUMENT',
    `${input.name} is not an RDB or AOF file. Decompress it if it is compressed other than with gzip; dcache kv load reads JSON lines and tables`,
  );
}

/** Reads a pipe to its end, and calls `use` with a temporary copy that can be opened repeatedly. */
export async function withCopy<Result>(
  file: InputFile,
  space: ScratchSpace,
  use: (copy: InputFile) => Promise<Result>,
): Promise<Result> {
  const scratch = new Scratch(space);
  function* chunks(): Generator<Buffer> {
    for (let at = 0; at < scratch.length; at += CHUNK_BYTES) yield scratch.read(at, CHUNK_BYTES);
  }
  try {
    for await (const chunk of file.open()) scratch.append(chunk);
    return await use({ ...file, size: scratch.length, open: () => Readable.from(chunks()) });
  } finally {
    scratch.close();
  }
}

export async function isPipe(path: string): Promise<boolean> {
  try {
    return (await stat(path)).isFIFO();
  } catch (error) {
    throw unreadable(path, error);
  }
}

function refuseArchive({ name, head, size }: InputFile): void {
  if (!TAR_MARKS.some((mark) => head.startsWith(mark, TAR_MARK_OFFSET))) return;
  const command = `tar -xf ${size === undefined ? 'ARCHIVE' : quoted(name)}`;
  throw new DcacheError(
    'INVALID_ARGUMENT',
    `${name} is a tar archive; unpack it, and name the files in it: ${command}`,
  );
}

function unreadable(path: string, error: unknown): unknown {
  if (!(error instanceof Error && 'syscall' in error)) return error;
  const problem = /:\d+$/.test(path)
    ? 'there is no such file; write a Redis address as redis://host:port'
    : `${path} cannot be read: ${error.message}`;
  return new DcacheError('INVALID_ARGUMENT', problem, { cause: error });
}

async function openFile(source: InputSource): Promise<InputFile> {
  const file = await (typeof source === 'string' ? openRawFile(source) : openPipe('stdin', source));
  if (!file.head.startsWith(GZIP_MAGIC)) return file;
  const { name } = file;
  const open = (): AsyncIterable<Buffer> => gunzip(name, file.open());
  const [start, all] = await withHead(open(), HEAD_BYTES);
  const head = start.toString('latin1', 0, HEAD_BYTES);
  if (file.size === undefined) return { name, head, size: undefined, open: () => all };
  // The size in a gzip trailer wraps at 4 GiB. Counting also verifies the checksum before anything is loaded.
  let size = 0;
  for await (const chunk of all) size += chunk.length;
  return { name, head, size, open };
}

async function openPipe(name: string, chunks: AsyncIterable<Buffer>): Promise<InputFile> {
  const [head, all] = await withHead(chunks, HEAD_BYTES);
  return { name, head: head.toString('latin1', 0, HEAD_BYTES), size: undefined, open: () => all };
}

async function openRawFile(path: string): Promise<InputFile> {
  const stats = await stat(path);
  if (!stats.isFile()) return openPipe(path, chunksOf(path, Infinity));
  let head = '';
  for await (const chunk of chunksOf(path, HEAD_BYTES)) head += chunk.toString('latin1');
  // A running server may append to the file, and every pass must read the same bytes.
  return { name: path, head, size: stats.size, open: () => chunksOf(path, stats.size) };
}

async function* chunksOf(path: string, bytes: number): AsyncGenerator<Buffer, void, undefined> {
  try {
    if (bytes > 0) yield* createReadStream(path, { end: bytes - 1, highWaterMark: CHUNK_BYTES });
  } catch (error) {
    throw unreadable(path, error);
  }
}

async function manifestsIn(directory: string): Promise<readonly string[]> {
  const names = (await readdir(directory)).filter((name) => name.endsWith('.manifest') && !name.startsWith('temp-'));
  return names.map((name) => join(directory, name));
}

async function openDirectory(path: string): Promise<Input> {
  const [manifest, ...others] = await manifestsIn(path);
  if (manifest !== undefined && others.length === 0) return openManifest(manifest);
  const problem =
    manifest === undefined
      ? 'without an AOF manifest; name a file such as dump.rdb, or the appendonlydir of Redis'
      : 'with several AOF manifests; name one of them';
  throw new DcacheError('INVALID_ARGUMENT', `${path} cannot be read: it is a directory ${problem}`);
}

async function openManifest(path: string): Promise<Input> {
  const names = parseManifest(await readFile(path, 'utf8'));
  const files = await Promise.all(names.map((name) => openFile(join(dirname(path), name))));
  const damaged = files.find(({ name, head }) => name.endsWith('.rdb') && !RDB_MAGIC.test(head));
  if (damaged !== undefined) throw new DcacheError('DATA_CORRUPT', `${damaged.name} is empty or is not an RDB file`);
  return { name: path, isRedisSource: true, files };
}

async function refuseSinglePart(path: string): Promise<void> {
  for (const manifest of await manifestsIn(dirname(path))) {
    if (!parseManifest(await readFile(manifest, 'utf8')).includes(basename(path))) continue;
    throw new DcacheError(
      'INVALID_ARGUMENT',
      `${path} is only one part of an AOF. To load it alone, pipe it to stdin; to load all parts, name ${quoted(manifest)}`,
    );
  }
}

/** Positions count bytes from the start of the first file. */
export interface Visitor {
  /** Reads an RDB file, and returns what it has read beyond its end. */
  onRdb(chunks: AsyncIterator<Buffer>, position: number): Promise<Buffer>;
  onCommands(commands: readonly ReplayCommand[], position: number): Promise<void> | void;
  /** Called if the last file ends within a command or transaction, as it can after a crash. */
  onTruncated(file: InputFile): void;
}

/** Reads the files once. Rejects with DATA_CORRUPT or CHECKSUM_MISMATCH, naming the file. */
export async function visitFiles(files: readonly InputFile[], visitor: Visitor): Promise<void> {
  let position = 0;
  for (const file of files) {
    try {
      const isComplete = await visitFile(file, position, visitor);
      if (!isComplete && file !== files.at(-1)) throw new DcacheError('DATA_CORRUPT', 'the file is truncated');
      if (!isComplete) visitor.onTruncated(file);
    } catch (error) {
      if (!(error instanceof DcacheError && (error.code === 'DATA_CORRUPT' || error.code === 'CHECKSUM_MISMATCH')))
        throw error;
      throw new DcacheError(error.code, `${file.name}: ${error.message}`, { cause: error });
    }
    position += file.size ?? 0;
  }
}

const SELECT_0: ReplayCommand = { args: [Buffer.from('select'), Buffer.from('0')], endOffset: 0 };
/** `redis-cli --rdb -` cannot remove the end mark of a diskless transfer from its output. */
const TRANSFER_MARK = /^[0-9a-f]{40}$/;

/** Returns whether the file is complete. */
async function visitFile(file: InputFile, start: number, visitor: Visitor): Promise<boolean> {
  let position = start;
  async function* counted(): AsyncGenerator<Buffer, void, undefined> {
    for await (const chunk of file.open()) {
      position += chunk.length;
      yield chunk;
    }
  }
  const chunks = counted();
  async function* afterRdb(): AsyncGenerator<Buffer, void, undefined> {
    if (RDB_MAGIC.test(file.head)) yield await visitor.onRdb(chunks, start);
    yield* chunks;
  }
  try {
    const [head, tail] = await withHead(afterRdb(), HEAD_BYTES);
    if (!isAof(file)) {
      if (head.length === 0 || TRANSFER_MARK.test(head.toString('latin1'))) return true;
      throw new DcacheError('DATA_CORRUPT', 'other data follows the end of the RDB file');
    }
    let [isFirst, isComplete, isInTransaction] = [true, true, false];
    for await (const commands of readCommands(tail, () => (isComplete = false))) {
      const bracket = commands.findLast(({ args }) => args.length === 1 && /^(?:multi|exec)$/.test(wordAt(args, 0)));
      if (bracket !== undefined) isInTransaction = wordAt(bracket.args, 0) === 'multi';
      await visitor.onCommands(isFirst ? [SELECT_0, ...commands] : commands, position);
      isFirst = false;
    }
    return isComplete && !isInTransaction;
  } finally {
    await chunks.return();
  }
}
