/** Tests that a data link finds the message that an internal error keeps it from carrying. */
import { afterEach, expect, test, vi } from 'vitest';
import { ByteWriter } from '../../../../src/base/byte-writer.js';
import { FrameReader } from '../../../../src/net/link/frame-reader.js';
import { PlantedBug } from '../../../support/planted-bug.js';
import { waitFor } from '../../../support/wait-for.js';
import { append, closeAll, LinkPeer, linkSelf } from './link-peer.js';

afterEach(closeAll);
afterEach(() => vi.restoreAllMocks());

const MARKED = Buffer.from('a marked entry');
const isMarked = (bytes: Uint8Array, end?: number): boolean => Buffer.from(bytes.subarray(0, end)).includes(MARKED);

/** Sends three entries after each connection, as a primary would, until the second one is reported. */
async function sendUntilReported(): Promise<LinkPeer> {
  const [a, b] = [await LinkPeer.open(linkSelf('n1')), await LinkPeer.open(linkSelf('n2'))];
  a.onConnected = ({ nodeId }) => {
    if (a.unsendable.length === 0)
      for (const message of [append(1), append(2, MARKED), append(3)]) a.links.send(nodeId, message);
  };
  b.links.setPeers([a.address]);
  await waitFor('a message is reported', () => a.unsendable.length > 0);
  return a;
}

test('a message that cannot be encoded is reported', async () => {
  const raw = Reflect.get(ByteWriter.prototype, 'raw');
  vi.spyOn(ByteWriter.prototype, 'raw').mockImplementation(function (this: ByteWriter, bytes) {
    if (isMarked(bytes)) throw new PlantedBug();
    return raw.call(this, bytes);
  });
  expect((await sendUntilReported()).unsendable).toMatchObject([{ firstIndex: 2, lastIndex: 2 }]);
});

test('a message that the peer cannot read is reported to its sender', async () => {
  const fill = Reflect.get(FrameReader.prototype, 'fill') as (...args: unknown[]) => number;
  vi.spyOn(FrameReader.prototype as unknown as { fill: typeof fill }, 'fill').mockImplementation(function (
    this: FrameReader,
    target,
    ...rest
  ) {
    const count = fill.call(this, target, ...rest);
    if (isMarked(target as Uint8Array)) throw new PlantedBug();
    return count;
  });
  expect((await sendUntilReported()).unsendable).toMatchObject([{ firstIndex: 2, lastIndex: 2 }]);
});
