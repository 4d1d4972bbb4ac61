/** Encodes a stream in the format that dump-streams.ts describes. */
import { assert } from '../../base/assert.js';
import type { Paced } from '../../base/paced.js';
import type { CollectionFields } from '../../core/store/keyspace.js';
import { type Entry, entryBytes, Stream } from '../../core/types/stream.js';
import type { Group } from '../../core/types/stream-group.js';
import { idBytes, MAX_HALF, msOf } from '../../core/types/stream-id.js';
import { STREAM_TYPES } from './dump-streams.js';
import { type BackLengths, encodeListpack } from './packed-lists.js';
import type { RdbWriter } from './rdb-writer.js';

const ENTRIES_PER_NODE = 100;
/** A node ends with the entry that reaches this size. */
const NODE_BYTES = 1024 * 1024;
const PENDING_PER_PIECE = 2_000;

/** Without active times, it uses the oldest encoding that loses nothing else. */
export function* writeStream(
  out: RdbWriter,
  fields: CollectionFields,
  encoding: BackLengths & { readonly hasActiveTimes: boolean },
  name?: Uint8Array,
): Paced<void> {
  const stream = new Stream(fields);
  const { first, withCounts, withActivity } = STREAM_TYPES;
  const type = encoding.hasActiveTimes ? withActivity : needsCounters(stream) ? withCounts : first;
  let nodes = 0;
  yield* eachNode(out, fields, () => nodes++);
  out.begin(type, name).count(nodes);
  yield* eachNode(out, fields, (entries) => writeNode(out, entries, encoding));
  writeId(out.count(stream.length), stream.lastId);
  if (type !== first) {
    writeId(out, stream.firstId());
    writeId(out, stream.deletedId);
    out.count(stream.added);
  }
  out.count(stream.groupNames.length);
  for (const groupName of stream.groupNames)
    yield* writeGroup(out.string(groupName), () => groupOf(stream, groupName), type);
}

/** Returns whether some consumer's active time differs from the one that a reader assumes if there is none. */
export function* needsActiveTimes(fields: CollectionFields): Paced<boolean> {
  for (const [, { consumers }] of groupsOf(new Stream(fields)))
    if ((yield* consumers.all()).some(({ activeMs, seenMs }) => activeMs !== seenMs)) return true;
  return false;
}

/** Returns whether the stream has counters that a reader could not derive from the Redis 5 encoding, which has none. */
function needsCounters(stream: Stream): boolean {
  if (stream.added !== stream.length || stream.deletedId !== 0n) return true;
  for (const [, group] of groupsOf(stream)) if (group.entriesRead !== stream.entriesUpTo(group.lastId)) return true;
  return false;
}

function* groupsOf(stream: Stream): Generator<readonly [name: Uint8Array, group: Group]> {
  for (const name of stream.groupNames) yield [name, groupOf(stream, name)];
}

function groupOf(stream: Stream, name: Uint8Array): Group {
  const group = stream.group(name);
  assert(group !== undefined, 'a listed group exists');
  return group;
}

function* eachNode(
  out: RdbWriter,
  fields: CollectionFields,
  visit: (entries: readonly Entry[]) => unknown,
): Paced<void> {
  for (let stream = new Stream(fields), from = 0; from < stream.length;) {
    // A stream caches the pages that it has read.
    if (!stream.isReusable) stream = new Stream(fields);
    const entries = yield* stream.entriesAt(from, ENTRIES_PER_NODE, NODE_BYTES);
    visit(entries);
    from += entries.length;
    const bytes = entries.reduce((sum, entry) => sum + entryBytes(entry), 0);
    if (out.isPauseDue(bytes, 2 * entries.length)) yield;
  }
}

function writeNode(out: RdbWriter, entries: readonly Entry[], form: BackLengths): void {
  const base = entries[0]?.id ?? 0n;
  const fields = entries[0]?.content.filter((_, i) => i % 2 === 0) ?? [];
  const items = entries.flatMap(({ id, content }) => {
    const difference = [msOf(id) - msOf(base), id - base].map((half) => BigInt.asIntN(64, half));
    return [0n, ...difference, BigInt(content.length / 2), ...content, BigInt(content.length + 4)];
  });
  out.string(idBytes(base));
  out.string(encodeListpack([BigInt(entries.length), 0n, BigInt(fields.length), ...fields, 0n, ...items], form));
}

/** @param open Reopens the group. A group caches the pages that it has read. */
function* writeGroup(out: RdbWriter, open: () => Group, type: number): Paced<void> {
  let group = open();
  const { pendingCount } = group;
  const consumers = yield* group.consumers.all();
  // The pending entries of a group that was stored without indexes have no index by consumer.
  const unindexed = group.isIndexed
    ? undefined
    : new Map(consumers.map(({ number }): [number, bigint[]] => [number, []]));
  let cached = 0;
  const groupFor = (entries: number): Group => {
    if (cached >= PENDING_PER_PIECE) [group, cached] = [open(), 0];
    cached += entries;
    return group;
  };
  writeId(out, group.lastId);
  if (type !== STREAM_TYPES.first) out.count(group.entriesRead ?? MAX_HALF);
  out.count(pendingCount);
  for (let from = 0n, done = 0; done < pendingCount; done += PENDING_PER_PIECE) {
    const count = Math.min(PENDING_PER_PIECE, pendingCount - done);
    const pending = yield* groupFor(count).findPending({ from, count });
    assert(pending.length === count, 'a group has as many pending entries as it states');
    for (const { id, consumer, deliveredMs, deliveries } of pending) {
      unindexed?.get(consumer.number)?.push(id);
      from = id + 1n;
      if (out.raw(idBytes(id)).time(deliveredMs).count(deliveries).isPauseDue(0)) yield;
    }
  }
  out.count(consumers.length);
  for (const consumer of consumers) {
    const { name, seenMs, activeMs } = consumer;
    const all = unindexed?.get(consumer.number);
    const total = all?.length ?? consumer.pending;
    out.string(name).time(seenMs);
    if (type === STREAM_TYPES.withActivity) out.time(activeMs === 0 ? -1 : activeMs);
    out.count(total);
    for (let done = 0; done < total; done += PENDING_PER_PIECE) {
      const count = Math.min(PENDING_PER_PIECE, total - done);
      const ids = all?.slice(done, done + count) ?? (yield* groupFor(count).indexedIds(consumer, done, count));
      assert(ids.length === count, 'a consumer has as many pending entries as it states');
      for (const id of ids) if (out.raw(idBytes(id)).isPauseDue(0)) yield;
    }
  }
}

function writeId(out: RdbWriter, id: bigint): void {
  out.count(msOf(id)).count(id & MAX_HALF);
}
