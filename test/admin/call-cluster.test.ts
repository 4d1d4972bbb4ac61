/** Tests mutating commands whose connection breaks while they are in flight. */
import { expect, test } from 'vitest';
import { NULL_LOGGER } from '../../src/base/log.js';
import { callCluster } from '../../src/admin/call-cluster.js';
import { portHint } from '../../src/admin/port-hint.js';
import { UnresponsiveAddress } from '../../src/net/grpc/channel.js';
import { ClientServer } from '../../src/net/grpc/client-server.js';
import { callNode } from '../../src/net/grpc/cluster-client.js';
import { FakeCache, NO_ADMIN } from '../support/fake-cache.js';
import { heldPort } from '../support/held-port.js';

/** Starts a fake node whose `add` the test implements. */
async function startNode(
  add: () => Promise<void>,
): Promise<{ readonly server: ClientServer; readonly address: string }> {
  const cache = new FakeCache(() => Promise.reject(new Error('not asked')));
  const server = new ClientServer(cache.service, { ...NO_ADMIN, addNode: add }, NULL_LOGGER);
  return { server, address: `127.0.0.1:${await server.listen('127.0.0.1:0')}` };
}

test('a change that may have been applied is not retried on the next node, and its outcome is unknown', async () => {
  let calls = 0;
  const dying = await startNode(() => {
    void dying.server.close(0);
    return new Promise(() => undefined);
  });
  const other = await startNode(() => Promise.resolve(void calls++));
  const flags = { endpoints: `${dying.address},${other.address}`, timeout: '20s' };
  const ask = (): Promise<unknown> =>
    callCluster(flags, (address, timeoutMs) => callNode(address, 'addNode', { nodeId: 'n4' }, timeoutMs));
  await expect(ask()).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN', outcome: 'unknown' });
  expect(calls).toBe(0);
  // Nothing listens at that address now, so the request has no effect.
  await ask();
  expect(calls).toBe(1);
  await other.server.close(0);
});

test.each([
  [['127.0.0.1:7401'], '. Port 7401 is for HTTP; dcache commands use port 7101'],
  [['10.0.0.1:7503'], '. Port 7503 is for Redis clients; dcache commands use port 7103'],
  [['127.0.0.1:7101', 'n1:80'], ''],
])('of %j is reported as "%s"', (addresses, hint) => {
  expect(portHint(addresses)).toBe(hint);
});

test('if all endpoints miss the connect timeout, the first to complete a handshake gets the whole timeout', async () => {
  const { server, address: distant } = await startNode(() => Promise.resolve());
  const paused = await heldPort(distant);
  for (const endpoints of [distant, `${paused.address},${distant}`]) {
    const asked = await callCluster({ endpoints, timeout: '60s' }, (address, _, { isLastResort }) =>
      isLastResort ? Promise.resolve(address) : Promise.reject(new UnresponsiveAddress(address, 2_000)),
    );
    expect(asked).toBe(distant);
  }
  await server.close(0);
});
