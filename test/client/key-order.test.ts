/** Tests the order of one client's writes to one key when an earlier write takes longer. */
import { afterEach, expect, test } from 'vitest';
import { DcacheError } from '../../src/base/errors.js';
import { LIMITS } from '../../src/base/limits.js';
import { DcacheClient } from '../../src/client/client.js';
import type { KvRequest } from '../../src/protocol/requests.js';
import { FakeNode, mapAnswers } from '../support/fake-node.js';
import { raftTopology, withoutWriteIds } from '../support/topology.js';

const LARGE = 'x'.repeat(LIMITS.largeValueBytes + 1);
let node: FakeNode;
let client: DcacheClient;

async function begin(): Promise<void> {
  node = await FakeNode.start(mapAnswers());
  client = new DcacheClient({ endpoints: [node.address], timeoutMs: 20_000 });
}

afterEach(async () => {
  await client.close();
  await node.kill();
});

const writes = (): string[] =>
  node.received.flatMap((request: KvRequest) =>
    request.type === 'set' ? [`${Buffer.from(request.key).toString()} ${request.value.length}`] : [],
  );

test('a small value does not overtake a large one, and other keys do not wait', async () => {
  await begin();
  // With write IDs the two small values are batched, which order/pairs.test.ts covers.
  node.setTopology(withoutWriteIds(raftTopology()));
  await client.count();
  const large = client.set('a', LARGE);
  await Promise.all([client.set('a', 'small'), client.set('a', 'last one'), client.set('b', '1'), large]);
  expect(await client.get('a')).toBe('last one');
  expect(writes().filter((write) => write.startsWith('a'))).toEqual([`a ${LARGE.length}`, 'a 5', 'a 8']);
  expect(writes()[0]).toBe('b 1');
});

test('a retried write is not overtaken by a later one', async () => {
  await begin();
  const answers = mapAnswers();
  let refusals = 2;
  node.answer = (request, timeoutMs) => {
    if (request.type === 'set' && refusals-- > 0) throw new DcacheError('NO_LEADER', 'made up by the test');
    return answers(request, timeoutMs);
  };
  const first = client.set('a', '1');
  const second = client.set('a', '22');
  await Promise.all([first, second]);
  expect(writes().slice(2)).toEqual(['a 1', 'a 2']);
  expect(await client.get('a')).toBe('22');
});

test('a write that times out or is aborted while it is queued is not applied', async () => {
  await begin();
  await client.count();
  const answers = mapAnswers();
  let go = (): void => undefined;
  const held = new Promise<void>((resolve) => (go = resolve));
  node.answer = async (request, timeoutMs) => {
    await held;
    return answers(request, timeoutMs);
  };
  const large = client.set('a', LARGE);
  const controller = new AbortController();
  const aborted = client.set('a', '1', { signal: controller.signal });
  const late = client.set('a', '2', { timeoutMs: 50 });
  const next = client.set('a', '3');
  controller.abort();
  await expect(aborted).rejects.toMatchObject({ code: 'CANCELLED', outcome: 'not-done' });
  await expect(late).rejects.toMatchObject({ code: 'OVERLOADED', outcome: 'not-done' });
  go();
  await Promise.all([large, next]);
  expect(writes()).toEqual([`a ${LARGE.length}`, 'a 1']);
});
