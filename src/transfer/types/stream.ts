/** Transfers streams, with their groups, consumers and pending entries. */
import type { Hash } from 'node:crypto';
import type { Entry } from '../../core/types/stream.js';
import { idOf } from '../../core/types/stream-id.js';
import { fieldsOfEntries } from '../../redis/rdb/dump-streams.js';
import { base64Field, fieldsOfJson, type Json, RecordError, textBytes, toBase64Json } from '../records/fields.js';
import { checkStoredStream, formatStream, streamOfJson } from '../records/stream-json.js';
import type { RedisCall } from '../redis-source/connection.js';
import { fieldIn } from '../redis-source/reply-fields.js';
import { add, call, FIRST_PAGE_ITEMS, nextPageItems, type Reads } from './paged-reads.js';
import type { CollectionTransfer, ParsedValue } from './transfer-type.js';

const LAST_SEQUENCE = 2n ** 64n - 1n;

export const STREAM: CollectionTransfer = {
  format: (fields) => ({ streamBase64: toBase64Json(fields) }),
  // A dump has the readable form beside the stored one, which shows whether the groups are indexed.
  formatDump: (fields) => ({ streamJson: formatStream(fields), ...STREAM.format(fields) }),
  parse: (json) => ('stream' in json || 'streamJson' in json || 'streamBase64' in json ? streamIn(json) : undefined),
  digest: readStream,
  lengthCall: (key) => ['xlen', key],
  async sample(ask, key, wanted) {
    const [entries = []] = ((await ask([['xrangeBuffer', key, '-', '+', 'COUNT', wanted]])) ?? []) as StreamEntry[][];
    return { fields: fieldsOfEntries(entries.map(entryOf)), count: entries.length };
  },
  emptyFields: () => fieldsOfEntries([]),
};

type StreamEntry = readonly [id: Buffer, content: readonly Buffer[]];

function entryOf([id, content]: StreamEntry): Entry {
  const [ms = '0', number = '0'] = id.toString().split('-');
  return { id: idOf(BigInt(ms), BigInt(number)), content };
}

/** The readable form takes precedence, since it is the one that a user may have edited. */
function streamIn({ stream, streamJson, streamBase64, ...others }: Json): ParsedValue {
  if (stream !== undefined && streamJson !== undefined) throw new RecordError('it has stream and streamJson');
  const stored = streamBase64 === undefined ? undefined : fieldsOfJson('streamBase64', streamBase64, base64Field);
  const indexesGroups = stored !== undefined && checkStoredStream(stored);
  const readable = stream ?? streamJson;
  const fields =
    readable === undefined && stored !== undefined
      ? stored
      : streamOfJson(readable, { text: textBytes, base64: base64Field }, indexesGroups);
  return { fields, others };
}

/** Idle times are left out, since they depend on when a command was applied. */
function* readStream(key: Buffer, hash: Hash): Reads {
  add(hash, fieldIn(yield* call('XINFO', 'STREAM', key), 'last-generated-id'));
  yield* eachEntry(
    (from, count) => ['XRANGE', key, from, '+', 'COUNT', count],
    (entry) => add(hash, entry),
  );
  const groups = (yield* call<unknown[]>('XINFO', 'GROUPS', key)).map((info) => ({
    info,
    name: fieldIn(info, 'name') as Buffer,
  }));
  for (const { info, name } of groups.sort((a, b) => Buffer.compare(a.name, b.name))) {
    add(hash, [name, fieldIn(info, 'last-delivered-id')]);
    yield* eachEntry(
      (from, count) => ['XPENDING', key, name, from, '+', count],
      ([id, consumer]) => add(hash, [id, consumer]),
    );
  }
}

function* eachEntry(
  pageFrom: (id: string, count: number) => RedisCall,
  visit: (entry: readonly unknown[]) => void,
): Reads {
  for (let from = '-', count = FIRST_PAGE_ITEMS; ;) {
    const entries = yield* call<unknown[][]>(...pageFrom(from, count));
    for (const entry of entries) visit(entry);
    if (entries.length < count) return;
    count = nextPageItems(count, entries);
    // Redis 5 has no exclusive ranges.
    const [ms = 0n, sequence = 0n] = String(entries.at(-1)?.[0]).split('-').map(BigInt);
    from = sequence === LAST_SEQUENCE ? `${ms + 1n}-0` : `${ms}-${sequence + 1n}`;
  }
}
