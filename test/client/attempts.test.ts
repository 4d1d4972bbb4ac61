/** Tests how the client identifies writes, and resolves those whose reply is lost. */
import { expect, onTestFinished, test } from 'vitest';
import { DcacheError } from '../../src/base/errors.js';
import { DcacheClient } from '../../src/client/client.js';
import type { DcacheClientOptions } from '../../src/client/options.js';
import { encodeReply, encodeResolution, isRecordRequest } from '../../src/protocol/completions.js';
import type { KvReply } from '../../src/protocol/replies.js';
import { type Answer, FakeNode, mapAnswers } from '../support/fake-node.js';
import { withoutWriteIds, eccTopology, raftTopology } from '../support/topology.js';
import { MAX_WAIT_MS } from '../support/until.js';
import { waitFor } from '../support/wait-for.js';

const DONE = { type: 'set', applied: true, version: 77, old: null } as const;
const never: Answer = () => new Promise(() => undefined);
const recorded = (reply: KvReply): KvReply => encodeResolution(encodeReply(reply), 0);
const unrecorded = (): KvReply => encodeResolution(undefined, Infinity);
const actionsAt = ({ received }: FakeNode): unknown[] => received.map(({ writeId }) => writeId?.action);
const valuesAt = ({ received }: FakeNode): string[] =>
  received.flatMap((request) => (request.type === 'set' ? Buffer.from(request.value).toString() : []));

/** Starts a leader that never replies, and its successor. */
async function start(resolution: Answer, options: DcacheClientOptions = {}) {
  const answers = mapAnswers();
  const first = await FakeNode.start(never);
  const second = await FakeNode.start((request, ms) => (isRecordRequest(request) ? resolution : answers)(request, ms));
  const endpoints = [first.address, second.address];
  for (const node of [first, second]) node.setTopology(raftTopology(endpoints, node.address));
  const client = new DcacheClient({ endpoints, timeoutMs: MAX_WAIT_MS, ...options });
  onTestFinished(async () => {
    await Promise.all([first.kill(), second.kill()]);
    await client.close();
  });
  /** Kills the leader once it has the requests, and returns their results or errors. */
  const lose = async (...calls: Promise<unknown>[]): Promise<unknown[]> => {
    const outcomes = Promise.all(calls.map((call) => call.catch((error: unknown) => error)));
    await waitFor('the requests arrive', () => first.received.length === calls.length);
    await first.kill();
    return outcomes;
  };
  const connect = async (): Promise<void> => {
    first.answer = answers;
    await client.count();
    first.answer = never;
    first.received.length = 0;
  };
  return { first, second, client, lose, connect };
}

test.for([false, true])(
  'even a first write gets its recorded reply (retryUnknownWrites: %s)',
  async (retryUnknownWrites) => {
    const { first, second, client, lose } = await start(() => recorded(DONE), { retryUnknownWrites });
    expect(await lose(client.set('a', '1'))).toMatchObject([{ version: 77 }]);
    expect(second.received).toMatchObject([{ writeId: { ...first.received[0]?.writeId, action: 'resolve' } }]);
  },
);

test('requests leave a node that responds but is cut off from its cluster', async () => {
  const { first, client, connect } = await start(unrecorded);
  await connect();
  first.notServingReason = '1 of 3 nodes up';
  expect(await Promise.all([client.set('a', '1'), client.get('b')])).toMatchObject([{ applied: true }, undefined]);
});

test('an unrecorded write is fenced and sent again under a new ID, before the next write to its key', async () => {
  const { first, second, client, lose, connect } = await start(unrecorded);
  await connect();
  await Promise.all([lose(client.set('a', '1')), client.set('a', '2')]);
  expect(actionsAt(second)).toEqual(['resolve', 'execute', 'execute']);
  expect(valuesAt(second)).toEqual(['1', '2']);
  const writes = [...first.received, ...second.received].filter(({ type }) => type === 'set');
  expect(new Set(writes.map(({ writeId }) => `${writeId?.stream} ${writeId?.sequence}`)).size).toBe(3);
});

test('a write to a new leader waits for an earlier one at the old leader', async () => {
  const { first, second, client } = await start(unrecorded);
  const earlier = client.set('a', '1');
  await waitFor('the write arrives', () => first.received.length === 1);
  first.setTopology(raftTopology([first.address, second.address], second.address));
  await waitFor('the client follows', () => second.sessions === 1);
  const later = client.set('a', '2');
  await client.set('b', 'other key');
  await Promise.all([first.kill(), earlier, later]);
  expect(valuesAt(second)).toEqual(['other key', '1', '2']);
});

test.for<[string, Answer]>([
  ['its record may be gone', () => encodeResolution(undefined, 0)],
  ['its resolution is refused', () => Promise.reject(new DcacheError('NOT_ENOUGH_NODES', '1 of 3 nodes up'))],
  ['a node takes its resolution for a transaction', () => ({ type: 'transaction', replies: [] })],
])('a write stays unknown if %s', async ([, resolution]) => {
  const { second, client, lose } = await start(resolution);
  expect(await lose(client.set('a', '1'))).toMatchObject([{ code: 'OUTCOME_UNKNOWN' }]);
  expect(valuesAt(second)).toEqual([]);
});

test('a write that is aborted during its resolution stays unknown', async () => {
  const controller = new AbortController();
  const { client, lose } = await start(() => new Promise(() => controller.abort()));
  expect(await lose(client.set('a', '1', { signal: controller.signal }))).toMatchObject([{ outcome: 'unknown' }]);
});

test('retryUnknownWrites repeats a write that cannot be resolved', async () => {
  const { second, client, lose } = await start(() => encodeResolution(undefined, 0), { retryUnknownWrites: true });
  expect(await lose(client.set('a', '1'))).toMatchObject([{ applied: true }]);
  expect(actionsAt(second)).toEqual(['resolve', 'execute']);
});

test('an older cluster gets no ID, and the write is not resolved even after an upgrade', async () => {
  const { first, second, client, lose } = await start(unrecorded);
  first.setTopology(withoutWriteIds(raftTopology()));
  first.answer = () => new Promise(() => first.setTopology(raftTopology()));
  expect(await lose(client.set('a', '1'))).toMatchObject([{ code: 'OUTCOME_UNKNOWN' }]);
  expect([actionsAt(first), actionsAt(second)]).toEqual([[undefined], []]);
});

test('an interrupted flush continues where its record says', async () => {
  const { second, client, lose } = await start(never);
  second.answer = ({ type }) =>
    type === 'flush' ? { type, removed: 2 } : recorded({ type: 'flush', removed: 5, nextTag: 9 });
  expect(await lose(client.flush())).toEqual([7]);
  expect(second.received[1]).toMatchObject({ type: 'flush', fromTag: 9 });
});

test('a flush has no ID in ecc mode', async () => {
  const { first, client, lose } = await start(unrecorded);
  first.setTopology(eccTopology([first.address], 1, [first.address], 1));
  expect(await lose(client.flush())).toMatchObject([{ code: 'OUTCOME_UNKNOWN' }]);
  expect(actionsAt(first)).toEqual([undefined]);
});

test('the record of a large reply is released at once, and its stream when the client closes', async () => {
  const { first, client } = await start(never);
  first.answer = ({ type }) => (type === 'set' ? { ...DONE, old: Buffer.alloc(40_000) } : unrecorded());
  await client.set('a', '1', { getOld: true });
  await client.close();
  expect(actionsAt(first)).toEqual(['execute', 'release', 'release']);
  expect(first.received.map(({ writeId }) => writeId?.acknowledged)).toEqual([0, 0, 1]);
});
