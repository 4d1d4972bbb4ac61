/**
 * Tests that no reply is served from a sealed segment in which bits have flipped. Five nodes with RS(3,2) run in
 * virtual time.
 */
import { beforeEach, describe, expect, test } from 'vitest';
import { ALWAYS, NO_EXPIRY, type KvRequest } from '../../../src/protocol/requests.js';
import { RecordView } from '../../../src/core/store/segments/record.js';
import { applyAll, incarnationOf, newMap } from '../../core/cluster/some-maps.js';
import { VirtualNodes, type Outcome } from '../ecc/virtual-nodes.js';

const [K, M] = [3, 2];
const MAP = newMap(K, M);
const LARGE = 7;
const KEYS = Array.from({ length: 300 }, (_, i) => `key-${i}`);

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const text = (value: unknown): string => Buffer.from(value as Uint8Array).toString();
/** One of the values is fragmented. */
const valueOf = (key: string): string => `value of ${key} `.repeat(key === `key-${LARGE}` ? 30_000 : 50);
const get = (key: string): KvRequest => ({ type: 'get', key: bytes(key) });
const set = (key: string, value: string): KvRequest => {
  const lifetime = { type: 'ttl', ttlMs: 3_600_000 } as const;
  const hasTtl = key.endsWith('3');
  const given = { key: bytes(key), value: bytes(value), lifetime: hasTtl ? lifetime : NO_EXPIRY };
  return { type: 'set', ...given, condition: ALWAYS, returnOld: false };
};

let cluster: VirtualNodes;

const all = (requests: readonly KvRequest[]): Promise<Outcome[]> =>
  cluster.executeAll(requests, 5_000, () => undefined);

beforeEach(async () => {
  cluster = new VirtualNodes(K + M);
  await cluster.updateMap(5, MAP);
  await all(KEYS.map((key) => set(key, valueOf(key))));
  await cluster.scheduler.advance(200);
});

type Part = (record: RecordView, offset: number) => number;

const PARTS: readonly (readonly [string, Part])[] = [
  ['values', ({ keyEnd }) => keyEnd + 5],
  ['keys', ({ keyStart }) => keyStart + 2],
  ['lengths', (_, offset) => offset + 1],
  ['times and versions', ({ keyStart }) => keyStart - 1],
  ['kinds', (_, offset) => offset],
];

/**
 * Flips a bit in every live record of the resident sealed segments that node `number` leads, and returns their count.
 */
function flip(number: number, part: Part): number {
  const record = new RecordView();
  let flipped = 0;
  for (const replica of Object.values(cluster.node(number).replicas)) {
    for (let position = 0; position < K; position++) {
      if (replica.primary(position) === undefined) continue;
      for (const segment of replica.state(position)?.store.table.all() ?? []) {
        if (segment.state !== 'sealed' || !segment.isRaw) continue;
        const offsets: number[] = [];
        for (let offset = 0; offset < segment.length; offset += record.sizeBytes) {
          record.read(segment.bytes, offset);
          if (segment.isLive(offset)) offsets.push(part(record, offset));
        }
        for (const at of offsets) segment.bytes[at] = (segment.bytes[at] ?? 0) ^ 2;
        flipped += offsets.length;
      }
    }
  }
  return flipped;
}

async function expectValues(values: (key: string) => string = valueOf): Promise<void> {
  const outcomes = await all(KEYS.map(get));
  for (const [i, key] of KEYS.entries()) {
    const outcome = outcomes[i];
    expect(outcome, key).toMatchObject({ type: 'get' });
    expect(text((outcome as { value: unknown }).value) === values(key), key).toBe(true);
  }
}

const failures = (): unknown[] => cluster.nodes.flatMap((node) => node.failures);

describe.each(PARTS)('when bits have flipped in %s', (_, part) => {
  test('every value is read as it was written', async () => {
    expect(flip(2, part)).toBeGreaterThan(20);
    await expectValues();
    expect(failures()).toEqual([]);
  });

  test('a scan finds every key and value', async () => {
    expect(flip(2, part)).toBeGreaterThan(20);
    const found = new Map<string, string>();
    let cursor: Uint8Array = new Uint8Array(0);
    do {
      const request = { type: 'scan', prefix: bytes(''), cursor, limit: 50, withValues: true } as const;
      const page = await cluster.execute(1, request, 500);
      if (page === undefined || !('entries' in page)) throw new Error('a page is answered');
      for (const { key, value } of page.entries) found.set(text(key), text(value));
      cursor = page.cursor;
    } while (cursor.length > 0);
    expect([...found.keys()].sort()).toEqual([...KEYS].sort());
    for (const key of KEYS) expect(found.get(key) === valueOf(key), key).toBe(true);
    expect(failures()).toEqual([]);
  });

  test('keys are overwritten, and then all flushed', async () => {
    expect(flip(2, part)).toBeGreaterThan(20);
    await all(KEYS.map((key) => set(key, `new ${key}`)));
    await expectValues((key) => `new ${key}`);
    await all(KEYS.map((key) => set(key, valueOf(key))));
    expect(flip(3, part)).toBeGreaterThan(20);
    expect(await cluster.execute(1, { type: 'flush' }, 5_000)).toMatchObject({ removed: KEYS.length });
    expect(await cluster.execute(1, { type: 'count' }, 500)).toMatchObject({ keys: 0 });
    expect(failures()).toEqual([]);
  });
});

test('an acting primary reads no corrupt data from rebuilt segments', async () => {
  cluster.kill(2);
  const without = MAP.groups.map(
    ({ id }) => ({ type: 'remove', group: id, epoch: 1, member: incarnationOf(2) }) as const,
  );
  await cluster.updateMap(6, applyAll(MAP, without));
  await expectValues();
  expect(flip(3, ({ keyEnd }) => keyEnd + 5)).toBeGreaterThan(20);
  await expectValues();
  expect(failures()).toEqual([]);
});
