/** Tests how an import divides its records into requests. */
import { expect, test } from 'vitest';
import { DcacheError } from '../../../src/base/errors.js';
import { slotOf } from '../../../src/base/slots.js';
import type { DcacheClient } from '../../../src/client/client.js';
import { partsOf } from '../../../src/protocol/bulk-sets.js';
import type { KvReply } from '../../../src/protocol/replies.js';
import type { KeyWrite, KvRequest } from '../../../src/protocol/requests.js';
import type { KvRecord } from '../../../src/transfer/records/record.js';
import { RecordWriter } from '../../../src/transfer/records/record-writer.js';

const SET = { type: 'set', applied: true, version: 1, old: null } as const;

const B_SLOTS = ['b1', 'b2'].map((key) => slotOf(Buffer.from(key)));

const recordOf = (key: string, more?: Partial<KvRecord>): KvRecord => ({
  key: Buffer.from(key),
  value: Buffer.alloc(10),
  ttlMs: undefined,
  ...more,
});

/** Returns the keys of each request. A key's first letter names its partition, and a bulk set has room for three. */
async function write(
  records: readonly KvRecord[],
  onRequest: (keys: string, count: number) => KvReply | void = () => undefined,
): Promise<object> {
  const requests: string[] = [];
  const execute = async (request: KvRequest): Promise<KvReply> => {
    await Promise.resolve();
    const parts = request.type === 'transaction' ? partsOf(request) : [request as KeyWrite];
    const keys = parts.map(({ key }) => Buffer.from(key).toString()).join(' ');
    const reply = onRequest(keys, requests.push(keys));
    return reply ?? (request.type === 'transaction' ? { type: 'transaction', replies: parts.map(() => SET) } : SET);
  };
  const connections = { canBatch: true, logOfSlot: (slot: number) => (B_SLOTS.includes(slot) ? 1 : 0) };
  const client = { requester: { execute, connections, timeoutMs: 10_000 } } as unknown as DcacheClient<Buffer>;
  const counts = { loaded: 0, expired: 0 };
  const writer = new RecordWriter(client, { pacer: { paced: (ask) => ask, maxBulkBytes: 4_000 } });
  const error = await writer.writeAll(records, counts).catch((failure: DcacheError) => failure.message);
  return { requests, ...counts, ...(error !== undefined && { error }) };
}

const PAIR = [recordOf('a1'), recordOf('a2')];

test('short strings are grouped by partition up to the limit, and other records are written alone', async () => {
  const records = [
    ...['a1', 'b1', 'a2', 'a3', 'b2', 'a4', 'a5'].map((key) => recordOf(key)),
    recordOf('a6', { value: Buffer.alloc(20_000) }),
    recordOf('a7', { as: 'json' }),
    recordOf('a8', { endsAtMs: 1 }),
  ];
  expect(await write(records)).toEqual({ requests: ['a1 a2 a3', 'a4 a5', 'b1 b2', 'a6', 'a7'], loaded: 9, expired: 1 });
});

test('a bulk set is repeated after an unknown outcome', async () => {
  const written = await write(PAIR, (_, count) => {
    if (count === 1) throw new DcacheError('OUTCOME_UNKNOWN', 'lost');
  });
  expect(written).toEqual({ requests: ['a1 a2', 'a1 a2'], loaded: 2, expired: 0 });
});

test('the keys of a refused bulk set are written alone, so that only the one at fault fails', async () => {
  const written = await write(PAIR, (keys) => {
    if (keys.includes('a2')) throw new DcacheError('NOT_ALLOWED', 'denied');
  });
  expect(written).toMatchObject({ requests: ['a1 a2', 'a1', 'a2'], loaded: 1, error: '1 of 2 keys failed: denied' });
});

test('a part that a bulk set has rejected is written again', async () => {
  const replies = [SET, { type: 'rejected', code: 'STORE_FULL', message: 'full' }] as const;
  const written = await write(PAIR, (_, count) => (count === 1 ? { type: 'transaction', replies } : undefined));
  expect(written).toMatchObject({ requests: ['a1 a2', 'a2'], loaded: 2 });
});

test('one reply stands for all sets', async () => {
  const written = await write(PAIR, () => ({ type: 'transaction', replies: [SET] }));
  expect(written).toEqual({ requests: ['a1 a2'], loaded: 2, expired: 0 });
});
