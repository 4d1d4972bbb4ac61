/**
 * Converts streams to and from readable JSON, with their counters, groups, consumers and pending entries
 * (docs/reference/file-formats.md). Names and values are text, or all base64 if any of them is not text.
 */
import { isUtf8 } from 'node:buffer';
import { MalformedBytes } from '../../base/byte-reader.js';
import { finished } from '../../base/paced.js';
import { STATE_FIELD } from '../../core/store/collections/bucket-tables.js';
import type { Field } from '../../protocol/fields.js';
import { MemoryFields } from '../../core/types/fields.js';
import { stampIn, Stream } from '../../core/types/stream.js';
import type { Group } from '../../core/types/stream-group.js';
import { idOf, idText, MAX_HALF, MAX_ID } from '../../core/types/stream-id.js';
import { RecordError, type Decode, type Json } from './fields.js';

type FormatBytes = (bytes: Uint8Array) => string;

const EXAMPLE = '{"entries": [{"id": "1-0", "fields": ["item", "pears"]}]}';

export function formatStream(fields: readonly Field[]): Json {
  const stream = new Stream(finished(MemoryFields.of(fields)));
  let isText = true;
  const asText = streamJson(stream, (bytes) => {
    isText &&= isUtf8(bytes);
    return Buffer.from(bytes).toString();
  });
  return isText ? asText : { base64: true, ...streamJson(stream, (bytes) => Buffer.from(bytes).toString('base64')) };
}

function streamJson(stream: Stream, show: FormatBytes): Json {
  return {
    entries: finished(stream.range(0n, MAX_ID)).map(({ id, content }) => ({
      id: idText(id),
      fields: content.map(show),
    })),
    lastId: idText(stream.lastId),
    maxDeletedId: idText(stream.deletedId),
    entriesAdded: stream.added,
    groups: stream.groupNames.flatMap((name) => {
      const group = stream.group(name);
      return group === undefined ? [] : [{ name: show(name), ...groupJson(group, show) }];
    }),
  };
}

function groupJson(group: Group, show: FormatBytes): Json {
  return {
    lastId: idText(group.lastId),
    entriesRead: group.entriesRead ?? null,
    consumers: finished(group.consumers.all()).map(({ name, seenMs, activeMs }) => ({
      name: show(name),
      seenMs,
      activeMs,
    })),
    pending: finished(group.findPending()).map((each) => ({
      ...each,
      id: idText(each.id),
      consumer: show(each.consumer.name),
    })),
  };
}

/** Checks the state of a stream in the stored form, and returns whether its groups are indexed. Throws RecordError. */
export function checkStoredStream(stored: readonly Field[]): boolean {
  const fields = finished(MemoryFields.of(stored));
  try {
    if (new Stream(fields).exists) return stampIn(fields.get(STATE_FIELD)) !== undefined;
  } catch (error) {
    if (!(error instanceof MalformedBytes)) throw error;
  }
  throw new RecordError(`streamBase64 was not written by \`kv dump\`; write a stream as "stream": ${EXAMPLE}`);
}

/**
 * Parses a stream, or a list of its entries. Throws RecordError.
 * @param indexesGroups As in `StreamWriter`.
 */
export function streamOfJson(
  content: unknown,
  decoders: { readonly text: Decode; readonly base64: Decode },
  indexesGroups: boolean,
): readonly Field[] {
  const members = ['entries', 'lastId', 'maxDeletedId', 'entriesAdded', 'groups', 'base64'];
  const json = objectOf('the stream', Array.isArray(content) ? { entries: content } : content, members);
  const bytesOf = (text: unknown): Buffer => {
    if (typeof text !== 'string') throw problem('names and values must be strings');
    return (json.base64 === true ? decoders.base64 : decoders.text)(['stream'], text);
  };
  const fields = new MemoryFields();
  const stream = new Stream(fields, { indexesGroups, random: Math.random });
  for (const entry of objectsOf('entries', json.entries, ['id', 'fields'])) {
    const id = parseId(entry.id);
    if (id <= stream.lastId) throw problem(`the ID ${idText(id)} is not above ${idText(stream.lastId)}`);
    const items: unknown = isObject(entry.fields) ? Object.entries(entry.fields).flat() : entry.fields;
    if (!Array.isArray(items) || items.length === 0 || items.length % 2 !== 0)
      throw problem(`the entry ${idText(id)} needs fields, each followed by its value`);
    stream.add({ id, content: items.map(bytesOf) });
  }
  const lastId = parseId(json.lastId ?? idText(stream.lastId));
  stream.deletedId = parseId(json.maxDeletedId ?? '0-0');
  stream.added = countOf(json, 'entriesAdded', stream.length);
  if (lastId < stream.lastId || stream.added < stream.length)
    throw problem('lastId or entriesAdded is too low for the entries');
  stream.lastId = lastId;
  for (const group of objectsOf('groups', json.groups ?? [], [
    'name',
    'lastId',
    'entriesRead',
    'consumers',
    'pending',
  ])) {
    const name = bytesOf(group.name);
    if (stream.group(name) !== undefined) throw problem('two groups have the same name');
    fillGroup(stream.createGroup(name), group, bytesOf);
  }
  stream.save();
  return finished(fields.all());
}

function fillGroup(group: Group, json: Json, bytesOf: (text: unknown) => Buffer): void {
  group.lastId = parseId(json.lastId ?? '0-0');
  group.entriesRead = (json.entriesRead ?? null) === null ? undefined : countOf(json, 'entriesRead', 0);
  for (const each of objectsOf('consumers', json.consumers ?? [], ['name', 'seenMs', 'activeMs']))
    group.consumers.findOrCreate(bytesOf(each.name), countOf(each, 'seenMs', 0)).activeMs = countOf(
      each,
      'activeMs',
      0,
    );
  for (const each of objectsOf('pending', json.pending ?? [], ['id', 'consumer', 'deliveredMs', 'deliveries'])) {
    const deliveredMs = countOf(each, 'deliveredMs', 0);
    const consumer = group.consumers.findOrCreate(bytesOf(each.consumer), deliveredMs);
    finished(
      group.deliver({ id: parseId(each.id), consumer, deliveredMs, deliveries: countOf(each, 'deliveries', 1) }),
    );
  }
  group.save();
}

const problem = (what: string): RecordError => new RecordError(`${what}; a stream looks like ${EXAMPLE}`);

const isObject = (value: unknown): value is Json =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

function objectOf(what: string, value: unknown, members: readonly string[]): Json {
  if (!isObject(value)) throw problem(`${what} is not an object`);
  const unknown = Object.keys(value).find((name) => !members.includes(name));
  if (unknown !== undefined) throw problem(`${what} has the unknown member "${unknown}"`);
  return value;
}

function objectsOf(what: string, value: unknown, members: readonly string[]): readonly Json[] {
  if (!Array.isArray(value)) throw problem(`${what} is not a list`);
  return value.map((each: unknown) => objectOf(`an item of ${what}`, each, members));
}

function countOf(json: Json, name: string, fallback: number): number {
  const value = json[name] ?? fallback;
  if (typeof value === 'number' && Number.isInteger(value) && value >= 0 && value < Number.MAX_SAFE_INTEGER)
    return value;
  throw problem(`${name} is not a non-negative integer`);
}

function parseId(text: unknown): bigint {
  const [, ms, sequence = '0'] = (typeof text === 'string' && /^(\d{1,20})(?:-(\d{1,20}))?$/.exec(text)) || [];
  if (ms === undefined || BigInt(ms) > MAX_HALF || BigInt(sequence) > MAX_HALF)
    throw problem(`${JSON.stringify(text)} is not an ID`);
  return idOf(BigInt(ms), BigInt(sequence));
}
