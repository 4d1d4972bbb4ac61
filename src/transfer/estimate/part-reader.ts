/**
 * Reads the sampled part of a value from a Redis. DUMP blocks the server in proportion to a value's size, so it is used
 * only for keys that are known to be small. Of the others, a bounded range is requested.
 */
import { concatBytes } from '../../base/bytes.js';
import { finished } from '../../base/paced.js';
import { type DataType, isCollection } from '../../protocol/data-types.js';
import { DumpError, openDump } from '../../redis/rdb/dump-format.js';
import { EncodedValue } from '../../redis/rdb/encoded-value.js';
import { IN_MEMORY } from '../../redis/scratch/scratch.js';
import type { RedisCall, RedisConnection } from '../redis-source/connection.js';
import { replyProblem } from '../redis-source/problems.js';
import type { AskSource } from '../types/paged-reads.js';
import { TRANSFER_TYPES } from '../types/table.js';
import { isWrongType, type SizedKey } from './key-scan.js';
import { PART_BYTES, partOf, partOfFields, rangesOf, type ValuePart } from './sample.js';

const MAX_DUMPED_BYTES = 2 * PART_BYTES;
const MAX_ELEMENTS = 2_000;
/** The number of elements that are requested if their size is unknown. */
const BLIND_ELEMENTS = 200;
/** No element is requested from a collection whose average element is larger. */
const MAX_ELEMENT_BYTES = 1024 * 1024;
const NO_KEY = -2;

export type SupportedKey = SizedKey & { readonly type: DataType };

/** `gone` means that the key has expired, or was deleted or replaced, since the scan. */
export type PartRead = (ValuePart & { readonly hasExpiry: boolean }) | 'gone' | 'too large';

export class PartReader {
  /** Why dumps could not be decoded. Their keys were read with other commands. */
  readonly unreadableEncodings = new Set<string>();
  isDumpDenied = false;

  /** Rejects with a DcacheError if the server refuses a command other than DUMP. */
  async read(connection: RedisConnection, key: SupportedKey): Promise<PartRead> {
    const dumps = key.isMeasured && key.bytes <= MAX_DUMPED_BYTES && !this.isDumpDenied;
    const [ttl, dump] = await connection.sendAll([
      ['pttl', key.name],
      ...(dumps ? [['dumpBuffer', key.name] as const] : []),
    ]);
    if (ttl instanceof Error) throw replyProblem(connection.name, ttl);
    if (ttl === NO_KEY || dump === null) return 'gone';
    if (dump instanceof Error) this.isDumpDenied = true;
    const part = (Buffer.isBuffer(dump) ? this.decode(dump, key) : undefined) ?? (await readRange(connection, key));
    return typeof part === 'string' ? part : { ...part, hasExpiry: Number(ttl) >= 0 };
  }

  private decode(dump: Buffer, { type }: SupportedKey): ValuePart | undefined {
    try {
      const options = { maxStringBytes: Infinity, scratch: IN_MEMORY };
      return partOf(new EncodedValue({ ...finished(openDump(dump)), ...options, explain: (error) => error }));
    } catch (error) {
      if (!(error instanceof DumpError)) throw error;
      this.unreadableEncodings.add(`the encoding of a ${type} cannot be read: ${error.message}`);
      return undefined;
    }
  }
}

/** Returns undefined if the key has changed its type. */
async function ask(connection: RedisConnection, redisCalls: readonly RedisCall[]): Promise<unknown[] | undefined> {
  const replies = await connection.sendAll(redisCalls);
  const error = replies.find((reply) => reply instanceof Error);
  if (error !== undefined && !isWrongType(error)) throw replyProblem(connection.name, error);
  return error === undefined ? replies : undefined;
}

async function readRange(connection: RedisConnection, key: SupportedKey): Promise<ValuePart | 'gone' | 'too large'> {
  const { name, type, bytes, isMeasured } = key;
  const askSource: AskSource = (redisCalls) => ask(connection, redisCalls);
  const [length] = (await askSource([TRANSFER_TYPES[type].lengthCall(name)])) ?? [];
  if (typeof length !== 'number') return 'gone';
  if (!isCollection(type)) {
    const read = await TRANSFER_TYPES[type].sample(askSource, name, length, rangesOf);
    if (typeof read === 'string') return read;
    return { type, bytes: concatBytes(read.blocks), scale: Math.max(1, read.length / PART_BYTES) };
  }
  const { sample, emptyFields } = TRANSFER_TYPES[type];
  if (length === 0) return emptyFields === undefined ? 'gone' : partOfFields(type, emptyFields(), 1);
  if (bytes / length > MAX_ELEMENT_BYTES) return 'too large';
  const wanted = isMeasured ? Math.min(MAX_ELEMENTS, Math.ceil((PART_BYTES * length) / bytes)) : BLIND_ELEMENTS;
  const { fields, count } = await sample(askSource, name, wanted);
  return count === 0 ? 'gone' : partOfFields(type, fields, Math.min(1, count / length));
}
