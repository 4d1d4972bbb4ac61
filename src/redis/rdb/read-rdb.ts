/**
 * Reads an RDB file of Redis, Valkey or dcache as a stream, in bounded memory. A large value is copied to a temporary
 * file, from which it can be decoded any number of times.
 *
 *   file  := ("REDIS" 4 digits | "VALKEY" 3 digits) entry* 0xFF checksum(8 bytes)         0: checksums are disabled
 *   entry := opcode(1 byte) operands | type(1 byte) name(string) value                    values: dump-format.ts
 *
 * A file of any version is read as long as its types and opcodes are known. An unknown one has no length, so it is fatal.
 */
import { formatLine, toLatin1 } from '../../base/bytes.js';
import { DcacheError } from '../../base/errors.js';
import { yieldIfDue } from '../../base/scheduling/slices.js';
import { Scratch, type ScratchSpace } from '../scratch/scratch.js';
import { tryDataTypeOf } from './codecs.js';
import { typeOfRedis } from './dump-expiring-hashes.js';
import { LIBRARY_OPCODE } from './dump-functions.js';
import { DumpError } from './dump-strings.js';
import { EncodedValue } from './encoded-value.js';
import { RdbInput, type Parse } from './rdb-input.js';
import { FIELD_EXPIRY_AUX, OBSOLETE_ENCODINGS, OPCODE, TYPE } from './rdb-types.js';
import { type OnShortString, ShortStrings } from './short-strings.js';
import { moduleNameOf, REDIS_VALUES, skipModuleItems, VALKEY_VALUES } from './skip-values.js';

export const RDB_MAGIC = /^(?:REDIS(\d{4})|VALKEY(\d{3}))/;
const MAGIC_BYTES = 9;
const FIRST_VERSION_WITH_CHECKSUM = 5;
const MAX_BATCH_ENTRIES = 1_024;
/** KeyDB follows a collection with these for each member that expires. */
const MEMBER_EXPIRY_AUX = /^keydb-subexpire-/;
/** The AUX fields among the keys that hold no data: statistics, KeyDB's replication clock and cached scripts. */
const HARMLESS_AUX = /^(?:slot-info|mvcc-tstamp|lua|repl-.*)$/;
/** Dragonfly puts the definitions of its indexes before the keys. */
const INDEX_AUX = /^search-/;

export interface RdbKey {
  readonly type: 'key';
  readonly database: number;
  readonly name: Buffer;
  readonly expiresAtMs: number | undefined;
  /** The value, or the name of a type that dcache lacks. Unless it is in memory, it is valid until the next entry. */
  readonly value: EncodedValue | string;
  readonly hasModuleMetadata: boolean;
}

export type RdbEntry =
  | RdbKey
  | { readonly type: 'library'; readonly code: Buffer }
  /** Server state that dcache has no equivalent of. */
  | {
      readonly type: 'metadata';
      readonly omission: 'metadata' | 'field-expiry';
      readonly name: Buffer;
      readonly description: string;
    };

/** Returns whether the entry's value is valid only until the reader moves on. */
export function isBorrowed(entry: RdbEntry): boolean {
  return entry.type === 'key' && typeof entry.value !== 'string' && !entry.value.isInMemory;
}

/** What opcodes have announced about the next key. */
interface KeyPrefix {
  expiresAtMs?: number;
  fieldExpiry?: Scratch;
  hasModuleMetadata?: true;
}

export class RdbReader {
  readonly aux = new Map<string, Buffer>();
  /** Whether the file has announced the size of a hash slot, as only a node of a Redis Cluster does. */
  hasSlotInfo = false;
  private readonly input: RdbInput;
  private readonly scratch: ScratchSpace;
  private magic = '';
  private database = 0;
  private prefix: KeyPrefix = {};
  private isAmongKeys = false;
  /** The last key that was no plain string, until the TTLs of its members have been reported. */
  private collection: Buffer | undefined;
  /** The name of the key being read, for messages. */
  private name: Buffer | undefined;

  constructor(scratch: ScratchSpace) {
    this.input = new RdbInput(scratch);
    this.scratch = scratch;
  }

  /** The number of bytes parsed. */
  get offset(): number {
    return this.input.offset;
  }

  /** After `read`, the bytes that arrived beyond the checksum. */
  get rest(): Buffer {
    return this.input.unread;
  }

  /** Works like `readBatches`, one entry at a time. */
  async *read(chunks: AsyncIterator<Buffer>): AsyncGenerator<RdbEntry, void, undefined> {
    for await (const entries of this.readBatches(chunks)) yield* entries;
  }

  /**
   * Yields the entries of each chunk, whose values are not validated yet. A value that is not in memory ends its batch.
   * It stops after the checksum, and leaves `chunks` open.
   * @param onShortString Is offered most keys with short strings, which are then not yielded. A batch may be empty.
   * @throws DcacheError DATA_CORRUPT or CHECKSUM_MISMATCH, after yielding the entries before the damage.
   */
  async *readBatches(
    chunks: AsyncIterator<Buffer>,
    onShortString?: OnShortString,
  ): AsyncGenerator<readonly RdbEntry[], void, undefined> {
    const entries: RdbEntry[] = [];
    try {
      for (const entry of this.parse(onShortString && new ShortStrings(onShortString))) {
        if (entry !== undefined && entries.push(entry) < MAX_BATCH_ENTRIES && !isBorrowed(entry)) continue;
        if (entries.length > 0 || onShortString !== undefined) yield entries.splice(0);
        if (entry !== undefined) continue;
        // The chunks of a large value may all be at hand.
        await yieldIfDue();
        const chunk = await chunks.next();
        if (chunk.done === true) throw this.corrupt('is truncated');
        this.input.push(chunk.value);
      }
      if (entries.length > 0) yield entries.splice(0);
    } catch (error) {
      if (entries.length > 0) yield entries;
      throw withContext(error, this.input.entryOffset, this.name);
    } finally {
      this.input.close();
      this.prefix.fieldExpiry?.close();
    }
  }

  private get isValkey(): boolean {
    return this.magic.startsWith('VALKEY');
  }

  private corrupt(problem: string): DcacheError {
    return corrupt(problem, this.input.entryOffset, this.name);
  }

  /** Yields undefined when it needs another chunk. */
  private *parse(strings: ShortStrings | undefined): Generator<RdbEntry | undefined, void, undefined> {
    const { input } = this;
    this.magic = toLatin1(yield* input.take(MAGIC_BYTES));
    const match = RDB_MAGIC.exec(this.magic);
    if (match === null) throw this.corrupt('lacks its signature');
    for (;;) {
      const { expiresAtMs, fieldExpiry, hasModuleMetadata } = this.prefix;
      if (strings !== undefined && (expiresAtMs ?? fieldExpiry ?? hasModuleMetadata) === undefined)
        input.offset += strings.scan(input.unread, this.database);
      input.entryOffset = input.offset;
      this.name = undefined;
      const pair = input.tryPair(TYPE.string);
      if (pair !== undefined) yield this.keyOf(TYPE.string, (this.name = pair[0]), pair[1]);
      else {
        const opcode = yield* input.byte();
        if (opcode === OPCODE.end) break;
        const entry = yield* this.readEntry(opcode);
        if (entry !== undefined) yield entry;
      }
      if (this.name === undefined) continue;
      this.prefix.fieldExpiry?.close();
      this.prefix = {};
    }
    // AUX fields are newer than the checksum, so they reveal a damaged version number.
    if (Number(match[1] ?? match[2]) < FIRST_VERSION_WITH_CHECKSUM && this.aux.size === 0) return;
    const computed = input.checksumSoFar();
    const stored = (yield* input.take(8)).readBigUInt64LE();
    if (stored !== 0n && stored !== computed)
      throw new DcacheError('CHECKSUM_MISMATCH', 'the RDB file is damaged: it does not match its checksum');
  }

  private *readEntry(opcode: number): Parse<RdbEntry | undefined> {
    const { input } = this;
    switch (opcode) {
      case OPCODE.selectDatabase:
        this.database = yield* input.length();
        this.isAmongKeys = true;
        break;
      case OPCODE.expiryMs:
        this.prefix.expiresAtMs = Number((yield* input.take(8)).readBigInt64LE());
        break;
      case OPCODE.expirySeconds:
        this.prefix.expiresAtMs = 1000 * (yield* input.take(4)).readInt32LE();
        break;
      case OPCODE.aux:
        return this.onAux(toLatin1(yield* input.string()), yield* input.string());
      case OPCODE.frequency:
        yield* input.skip(1);
        break;
      case OPCODE.ramLru:
      case OPCODE.idle:
        yield* input.skipLengths(1);
        break;
      case OPCODE.resizeDatabase:
        yield* input.skipLengths(2);
        break;
      case OPCODE.slotInfo:
        this.hasSlotInfo = true;
        yield* input.skipLengths(3);
        break;
      case LIBRARY_OPCODE:
        return { type: 'library', code: yield* input.string() };
      case OPCODE.moduleAux:
        return yield* this.readModuleAux();
      case OPCODE.slotImportOrKeyMetadata:
        if (this.isValkey) return yield* this.readSlotImport();
        yield* this.skipKeyMetadata();
        break;
      default:
        return yield* this.readKey(opcode);
    }
    return undefined;
  }

  /** Returns an entry for a field whose data is dropped. */
  private onAux(name: string, value: Buffer): RdbEntry | undefined {
    if (name === FIELD_EXPIRY_AUX) return void (this.prefix.fieldExpiry ??= new Scratch(this.scratch)).append(value);
    const { collection } = this;
    if (MEMBER_EXPIRY_AUX.test(name)) {
      this.collection = undefined;
      const description = "KeyDB's TTLs of its members are dropped, so those members never expire";
      return collection && { type: 'metadata', omission: 'field-expiry', name: collection, description };
    }
    const isNew = !this.aux.has(name);
    this.aux.set(name, value);
    this.hasSlotInfo ||= name === 'slot-info';
    if (!isNew || !(this.isAmongKeys ? !HARMLESS_AUX.test(name) : INDEX_AUX.test(name))) return undefined;
    const description = 'the data in the AUX fields of this name is dropped';
    return { type: 'metadata', omission: 'metadata', name: Buffer.from(name, 'latin1'), description };
  }

  private *readModuleAux(): Parse<RdbEntry | undefined> {
    const { input } = this;
    let items = 0;
    const data = yield* input.value(function* () {
      yield* input.skipLengths(3);
      items = yield* skipModuleItems(input);
    });
    if (items === 0) return undefined;
    const name = Buffer.from(moduleNameOf(data));
    return { type: 'metadata', omission: 'metadata', name, description: 'the global data of this module is dropped' };
  }

  private *readSlotImport(): Parse<RdbEntry> {
    const { input } = this;
    const name = yield* input.string();
    yield* input.skipLengths(2 * (yield* input.length()));
    return {
      type: 'metadata',
      omission: 'metadata',
      name,
      description: 'this slot import was unfinished, so its keys may be outdated',
    };
  }

  private *skipKeyMetadata(): Parse {
    for (let classes = yield* this.input.length(); classes > 0; classes--) {
      yield* this.input.skip(4);
      yield* skipModuleItems(this.input);
      this.prefix.hasModuleMetadata = true;
    }
  }

  private *readKey(type: number): Parse<RdbKey | undefined> {
    const { input } = this;
    const obsolete = OBSOLETE_ENCODINGS.get(type);
    if (obsolete !== undefined) throw this.corrupt(`cannot be loaded, because it has ${obsolete}`);
    const skip = (this.isValkey ? VALKEY_VALUES : REDIS_VALUES).get(type);
    if (skip === undefined)
      throw this.corrupt(`is damaged or too new (${this.magic}): it has the unknown type ${type}`);
    const name = (this.name = yield* input.string());
    if (type !== TYPE.string) this.collection = Buffer.from(name);
    const body = yield* input.value(skip);
    // Some versions of Redis could save a collection without elements, and all skip it when they load.
    return type !== TYPE.string && body.length === 1 ? undefined : this.keyOf(type, name, body);
  }

  private keyOf(type: number, name: Buffer, body: Buffer | Scratch): RdbKey {
    const { expiresAtMs, fieldExpiry, hasModuleMetadata = false } = this.prefix;
    return {
      type: 'key',
      database: this.database,
      name,
      expiresAtMs,
      value: this.valueOf(type, body, fieldExpiry),
      hasModuleMetadata,
    };
  }

  private valueOf(type: number, body: Buffer | Scratch, fieldExpiry: Scratch | undefined): RdbKey['value'] {
    if (type === TYPE.module && tryDataTypeOf(type, body) === undefined) return moduleNameOf(body);
    if (type === TYPE.array) return 'array';
    const { scratch, name } = this;
    const { entryOffset, maxStringBytes } = this.input;
    const explain = (error: unknown): unknown => withContext(error, entryOffset, name);
    return new EncodedValue({
      type: this.isValkey ? type : typeOfRedis(type),
      body,
      maxStringBytes,
      fieldExpiry,
      scratch,
      explain,
    });
  }
}

function corrupt(problem: string, offset: number, name: Buffer | undefined): DcacheError {
  const key = name === undefined ? '' : `, in the key ${formatLine(name.subarray(0, 100))}`;
  return new DcacheError('DATA_CORRUPT', `the RDB file ${problem} at byte ${offset}${key}`);
}

function withContext(error: unknown, offset: number, name: Buffer | undefined): unknown {
  return error instanceof DumpError
    ? corrupt(`is damaged (${error.message.replace(/^ERR /, '')})`, offset, name)
    : error;
}
