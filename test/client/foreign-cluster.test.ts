/** Tests a client after another cluster has taken over one of its cluster's addresses. */
import { afterEach, expect, test } from 'vitest';
import { ALWAYS, NO_EXPIRY } from '../../src/protocol/requests.js';
import { DcacheClient } from '../../src/index.js';
import { pinTo } from '../../src/net/grpc/cluster-pin.js';
import { SessionClient } from '../../src/net/grpc/session/session-client.js';
import { FakeNode, mapAnswers } from '../support/fake-node.js';
import { raftTopology } from '../support/topology.js';

const OURS = 'a'.repeat(32);
const THEIRS = 'b'.repeat(32);
const nodes: FakeNode[] = [];

async function start(clusterId: string): Promise<FakeNode> {
  const node = await FakeNode.start(mapAnswers());
  node.setTopology({ ...raftTopology(), clusterId });
  nodes.push(node);
  return node;
}

afterEach(async () => {
  for (const node of nodes.splice(0)) await node.kill();
});

test('moves on to a node of its own cluster, and writes nothing to the other', async () => {
  const [first, stranger, last] = [await start(OURS), await start(THEIRS), await start(OURS)];
  const client = new DcacheClient({ endpoints: [first, stranger, last].map(({ address }) => address) });
  await client.set('a', '1');
  await first.kill();
  await client.set('a', '2');
  expect([stranger.received, last.received.length]).toEqual([[], 1]);
  await client.close();
});

test('is also rejected by the node, from the first message', async () => {
  const stranger = await start(THEIRS);
  const session = new SessionClient(
    stranger.address,
    undefined,
    undefined,
    pinTo(() => OURS),
  );
  const key = Uint8Array.of(1);
  const write = { type: 'set', key, value: key, lifetime: NO_EXPIRY, condition: ALWAYS, returnOld: false } as const;
  await expect(session.execute(write, 5_000, true)).rejects.toMatchObject({ code: 'UNREACHABLE', outcome: 'not-done' });
  expect(stranger.received).toEqual([]);
  session.close();
});

test('queues no requests at a node that may be founding another cluster', async () => {
  const stranger = await start('');
  const session = new SessionClient(
    stranger.address,
    undefined,
    undefined,
    pinTo(() => OURS),
  );
  const key = Uint8Array.of(1);
  const write = { type: 'set', key, value: key, lifetime: NO_EXPIRY, condition: ALWAYS, returnOld: false } as const;
  await expect(session.execute(write, 5_000, true)).rejects.toMatchObject({ code: 'NO_LEADER', outcome: 'not-done' });
  expect(stranger.received).toEqual([]);
  session.close();
});

test('accepts nodes that report no cluster id, as in release 0.1', async () => {
  const [first, old] = [await start(OURS), await start('')];
  old.clusterId = OURS;
  const client = new DcacheClient({ endpoints: [first, old].map(({ address }) => address) });
  await client.set('a', '1');
  await first.kill();
  await client.set('a', '2');
  expect(old.received).toHaveLength(1);
  await client.close();
});
