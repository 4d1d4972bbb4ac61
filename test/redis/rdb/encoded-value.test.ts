/** Tests that a large value of every type is decoded and encoded correctly, in memory that does not grow with it. */
import { tmpdir } from 'node:os';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, test } from 'vitest';
import { bytesEqual, fromLatin1, toLatin1 } from '../../../src/base/bytes.js';
import { finished } from '../../../src/base/paced.js';
import type { Collection } from '../../../src/protocol/collection.js';
import type { Field } from '../../../src/protocol/fields.js';
import { fieldsOfNew } from '../../../src/core/types/elements.js';
import { MemoryFields } from '../../../src/core/types/fields.js';
import { inOrder, SortedSet } from '../../../src/core/types/sorted-set.js';
import { Stream } from '../../../src/core/types/stream.js';
import { writeValue } from '../../../src/redis/rdb/codecs.js';
import { DumpReader } from '../../../src/redis/rdb/dump-strings.js';
import type { EncodedValue } from '../../../src/redis/rdb/encoded-value.js';
import { OPCODE, TYPE } from '../../../src/redis/rdb/rdb-types.js';
import { RdbWriter } from '../../../src/redis/rdb/rdb-writer.js';
import { RdbReader } from '../../../src/redis/rdb/read-rdb.js';
import { ENCODINGS, type ValueSource } from '../../../src/redis/rdb/write-values.js';
import { inChunks } from './rdb-samples.js';

setFlagsFromString('--expose-gc');
const collectGarbage = runInNewContext('gc') as () => void;

const COUNT = 16_000;
const SCRATCH = { directory: tmpdir(), memoryBytes: 128 * 1024 };
/** Each value has more than twice this size when encoded. */
const MAX_RETAINED_BYTES = 3 * 1024 * 1024;

const textOf = (i: number): Uint8Array => fromLatin1(`${(i * 7_919) % COUNT}`.padEnd(400, '.'));
const many = <Item>(make: (i: number) => Item): Item[] => Array.from({ length: COUNT }, (_, i) => make(i));
const members = (): { member: Uint8Array; score: number }[] =>
  many((i) => ({ member: textOf(i), score: (i % 99) - 9 }));

function streamFields(indexesGroups: boolean): readonly Field[] {
  const fields = new MemoryFields();
  const stream = new Stream(fields, { indexesGroups, random: () => 0 });
  for (let i = 1; i <= COUNT; i++) stream.add({ id: BigInt(i), content: [fromLatin1('f'), textOf(i)] });
  for (const step of [1, 9]) {
    const group = stream.createGroup(fromLatin1(`g${step}`));
    for (let i = 1; i <= COUNT; i += step) {
      const consumer = group.consumers.findOrCreate(fromLatin1(`c${i % 4}`), 5);
      finished(group.deliver({ id: BigInt(i), consumer, deliveredMs: i, deliveries: i % 100 }));
    }
    group.save();
  }
  stream.save();
  return finished(fields.all());
}

const FIELDS: Readonly<Record<Collection, (indexesGroups: boolean) => readonly Field[]>> = {
  list: () =>
    finished(
      fieldsOfNew(
        'list',
        many((i) => ({ bytes: textOf(i) })),
      ),
    ),
  set: () => many((i) => ({ name: textOf(i), value: fromLatin1('') })),
  hash: () => many((i) => ({ name: textOf(i), value: fromLatin1(`${i}`), ...(i % 2 === 0 && { expiresAtMs: i + 1 }) })),
  // The encoder reads only the fields of the members, which are not in the order of their scores.
  zset: () => {
    const fields = new MemoryFields();
    const set = new SortedSet(fields);
    for (const member of members()) set.put(member, undefined);
    set.save();
    return finished(fields.all());
  },
  stream: streamFields,
};

function fileOf(write: (out: RdbWriter) => unknown): Uint8Array {
  const out = new RdbWriter().raw(fromLatin1('VALKEY080'));
  write(out);
  return out.uint8(OPCODE.end).int64(0n).finish();
}

const fileWith = (value: ValueSource): Uint8Array =>
  fileOf((out) => finished(writeValue(out, value, ENCODINGS.valkey9, fromLatin1('k'))));

/** Records the most memory that is reachable beyond what was at its creation. */
class RetainedMemory {
  peakBytes = 0;
  private readonly baseBytes = RetainedMemory.measure();

  private static measure(): number {
    // The second collection waits until the buffers that the first found dead are freed.
    collectGarbage();
    collectGarbage();
    const { heapUsed, arrayBuffers } = process.memoryUsage();
    return heapUsed + arrayBuffers;
  }

  sample(): void {
    this.peakBytes = Math.max(this.peakBytes, RetainedMemory.measure() - this.baseBytes);
  }

  /** Consumes the items, and takes samples at growing intervals. */
  sampleDuring(items: Iterable<unknown>): void {
    let [count, next] = [0, 4];
    for (const _ of items) {
      if (++count < next) continue;
      this.sample();
      next *= 4;
    }
  }
}

async function withValue(file: Uint8Array, use: (value: EncodedValue, held: RetainedMemory) => void): Promise<void> {
  expect.hasAssertions();
  const held = new RetainedMemory();
  for await (const entry of new RdbReader(SCRATCH).read(inChunks(file, 50_000)[Symbol.asyncIterator]()))
    if (entry.type === 'key' && typeof entry.value !== 'string') use(entry.value, held);
}

test.each([
  ['list', true],
  ['set', true],
  ['hash', true],
  ['zset', true],
  ['stream', true],
  ['stream', false],
] as const)('a large %s is decoded in bounded memory (indexed groups: %s)', async (of, indexesGroups) => {
  const encode = (fields: readonly Field[]): Uint8Array => fileWith({ of, fields: () => fields });
  const file = encode(FIELDS[of](indexesGroups));
  expect(file.length).toBeGreaterThan(2 * MAX_RETAINED_BYTES);
  await withValue(file, (value, held) => {
    held.sampleDuring(value.fields());
    expect(held.peakBytes).toBeLessThan(MAX_RETAINED_BYTES);
    const fields = [...value.fields()].filter((field) => field !== undefined);
    expect(new Set(fields.map(({ name }) => toLatin1(name))).size).toBe(fields.length);
    if (of !== 'zset') return expect(bytesEqual(encode(fields), file)).toBe(true);
    const set = new SortedSet(finished(MemoryFields.of(fields)));
    const isRight = ({ member, score }: ReturnType<typeof members>[number], rank: number): boolean =>
      set.scoreOf(member) === score && set.rankOf({ member, score }) === rank;
    expect([set.count, members().sort(inOrder).every(isRight)]).toEqual([COUNT, true]);
  });
});

test('the pending entries of a stream are encoded in bounded memory', () => {
  const byName = finished(MemoryFields.of(streamFields(true)));
  const out = new RdbWriter();
  const held = new RetainedMemory();
  let pauses = 0;
  for (const _ of writeValue(out, { of: 'stream', byName, fields: () => [] }, ENCODINGS.valkey9)) {
    out.clear();
    if (++pauses % 10 === 0) held.sample();
  }
  expect(held.peakBytes).toBeLessThan(MAX_RETAINED_BYTES);
});

test('a member that is repeated far apart is refused', async () => {
  const file = fileOf((out) => {
    out.begin(TYPE['zset with doubles'], fromLatin1('k')).count(5_001);
    for (let i = 0; i <= 5_000; i++) out.string(textOf(i % 5_000)).float64(i);
  });
  await withValue(file, (value) => {
    expect(() => value.validate()).toThrow('is damaged (Bad data format) at byte 9, in the key k');
    expect(() => [...value.fields()]).toThrow('is damaged');
  });
});

test.each(['plain', 'compressed'])('a long %s string is decoded in bounded memory', async (form) => {
  // Literals, and then back-references of the greatest distance and length.
  const period = Buffer.from(Array.from({ length: 8_192 }, (_, i) => (i * i) % 251));
  const references = 40_000;
  const expanded = Buffer.alloc(period.length + 264 * references, period);
  const packed = new RdbWriter();
  for (let at = 0; at < period.length; at += 32) packed.uint8(31).raw(period.subarray(at, at + 32));
  for (let i = 0; i < references; i++) packed.uint8(0xff).uint8(0xff).uint8(0xff);
  const body = new RdbWriter();
  if (form === 'plain') body.string(expanded);
  else body.uint8(0xc3).count(packed.length).count(expanded.length).raw(packed.written());
  const file = fileOf((out) => out.begin(TYPE.string, fromLatin1('k')).raw(body.written()));
  await withValue(file, (value, held) => {
    held.sampleDuring(value.parts());
    expect(held.peakBytes).toBeLessThan(MAX_RETAINED_BYTES);
    expect([value.length, Buffer.concat([...value.parts()]).equals(expanded)]).toEqual([expanded.length, true]);
  });
  expect(expanded.equals(new DumpReader(Buffer.from(body.written()), Infinity).string())).toBe(true);
});
