/** Tests which nodes refuse to link, and what each end reports. */
import { afterEach, expect, test } from 'vitest';
import { sealFrame } from '../../../../src/net/link/frame.js';
import { handshakeFrame, type LinkSelf, refusalFrame, readRefusal } from '../../../../src/net/link/handshake.js';
import { crc32 } from 'node:zlib';
import { waitFor } from '../../../support/wait-for.js';
import { CLUSTER, closeAll, RawConnection, RawServer, LinkPeer, linkSelf, nodeId } from './link-peer.js';

afterEach(closeAll);

test.each<[string, LinkSelf, string, RegExp]>([
  ['of another cluster', linkSelf('n2', 1, { clusterId: 'd2'.repeat(16) }), 'cluster', /n1 to cluster c1/],
  ['that is another node', linkSelf('n3'), 'node', /n1 expects n2, but this is n3/],
])('a node %s refuses, and both ends log the reason once', async (_, self, reason, message) => {
  const a = await LinkPeer.open(linkSelf('n1'));
  const b = await LinkPeer.open(self);
  a.links.setPeers([{ ...b.address, nodeId: nodeId('n2') }]);
  await waitFor('the connection is retried repeatedly', () => (a.counted('dataLinkRefusals')[reason] ?? 0) >= 3);
  expect(b.counted('dataLinkRefusals')[reason]).toBeGreaterThanOrEqual(3);
  for (const { warnings, events } of [a, b]) {
    expect(warnings).toEqual([expect.stringMatching(message)]);
    expect(events).toEqual([]);
  }
});

test('a refusal does not disturb other links', async () => {
  const a = await LinkPeer.open(linkSelf('n1'));
  const b = await LinkPeer.open(linkSelf('n2', 22));
  const stranger = await LinkPeer.open(linkSelf('n3', 1, { clusterId: 'd2'.repeat(16) }));
  a.links.setPeers([b.address, stranger.address]);
  stranger.links.setPeers([a.address, b.address]);
  await waitFor('the unknown peer was refused repeatedly', () => (b.counted('dataLinkRefusals')['cluster'] ?? 0) >= 5);
  expect(b.links.connectedTo(a.self.nodeId)).toBe(1);
  expect(a.events).toEqual(['incoming n2/22']);
  expect(b.events).toEqual(['connected n1/1']);
});

test('a node without a cluster refuses silently, and links once it is founded', async () => {
  let clusterId = '';
  const a = await LinkPeer.open(linkSelf('n1'));
  const b = await LinkPeer.open({ ...linkSelf('n2', 22), clusterId: () => clusterId });
  a.links.setPeers([b.address]);
  await waitFor('it is refused twice', () => (a.counted('dataLinkRefusals')['not-founded'] ?? 0) >= 2);
  clusterId = CLUSTER;
  await waitFor('the link is established', () => b.links.connectedTo(a.self.nodeId) === 1);
  expect([...a.warnings, ...b.warnings]).toEqual([]);
});

test('the dialling end refuses a node that mistakes it for another', async () => {
  const a = await LinkPeer.open(linkSelf('n1'));
  const b = await RawServer.open((connection) => connection.socket.write(handshakeFrame(linkSelf('n4'), nodeId('n1'))));
  a.links.setPeers([b.peer('n2')]);
  await waitFor('the other end is notified', () => b.connections[0]?.types.includes('refusal') === true);
  expect(a.warnings).toEqual([expect.stringMatching(/should be n2, but is n4/)]);
  expect(a.events).toEqual([]);
});

/** The frame as a node of the next version would send it. */
function withNextVersion(frame: Uint8Array): Uint8Array {
  frame[1] = 3;
  new DataView(frame.buffer, frame.byteOffset).setUint32(12, crc32(frame.subarray(0, 12)), true);
  return frame;
}

test('a node with another protocol version is refused with that reason', async () => {
  const a = await LinkPeer.open(linkSelf('n1'));
  const later = RawConnection.dial(a.address);
  later.socket.write(withNextVersion(handshakeFrame(linkSelf('n2'), nodeId('n1'))));
  await waitFor('it was refused', () => later.closed);
  expect(later.frames.map(({ payload }) => readRefusal(payload))).toEqual([
    {
      reason: 'version',
      message: 'n1 uses version 2 of the data link protocol: run the same version of dcache on both',
    },
  ]);
  await waitFor('it is counted', () => a.counted('dataLinkRefusals')['version'] === 1);
  expect(a.warnings).toEqual([
    expect.stringMatching(/the peer uses version 3 of the data link protocol, this node version 2/),
  ]);
});

test('a refusal by another version is understood', async () => {
  const a = await LinkPeer.open(linkSelf('n1'));
  const refusal = { reason: 'version', message: 'n2 speaks version 3' } as const;
  const later = await RawServer.open((connection) => connection.socket.write(withNextVersion(refusalFrame(refusal))));
  a.links.setPeers([later.peer('n2')]);
  await waitFor('the fault is recorded', () => a.counted('dataLinkRefusals')['version'] !== undefined);
  expect(a.warnings).toEqual(['a data link was refused: n2 speaks version 3']);
});

test('an invalid handshake is a protocol error', async () => {
  const a = await LinkPeer.open(linkSelf('n1'));
  const connection = RawConnection.dial(a.address);
  const frame = new Uint8Array(16 + 8);
  sealFrame('greeting', frame);
  connection.socket.write(frame);
  await waitFor('the connection closes', () => connection.closed);
  expect(a.counted('dataLinkFaults')).toEqual({ malformed: 1 });
});
