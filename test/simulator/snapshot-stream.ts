/**
 * Transfers a snapshot between nodes piece by piece, as grpc/peer/snapshot-stream.ts does. On any failure, the receiver
 * discards what it has received.
 */
import type { PeerHandler, SnapshotReceiver } from '../../src/actors/control/ports.js';
import { DcacheError } from '../../src/base/errors.js';
import type { NodeIdentity } from '../../src/core/cluster/membership/node-identity.js';
import { decodePeerMessage, encodePeerMessage } from '../../src/core/raft/message-codec.js';
import type { SnapshotMessage } from '../../src/core/raft/messages.js';
import type { CallEndpoint } from './call.js';

export interface SnapshotStreamOptions {
  readonly from: CallEndpoint;
  readonly to: CallEndpoint;
  readonly handler: PeerHandler;
  readonly nodeIdentity: NodeIdentity;
  readonly message: SnapshotMessage;
  readonly pieces: AsyncIterable<Uint8Array>;
  /** Runs a step on the receiver and waits for it. Rejects with a DcacheError. */
  readonly ask: <Answer>(serve: () => Promise<Answer>) => Promise<Answer>;
}

export async function streamSnapshot(options: SnapshotStreamOptions): Promise<void> {
  const { from, to, handler, nodeIdentity, message, pieces, ask } = options;
  const stream = new SnapshotSink(handler);
  const removeExitListener = from.thread.onExit(() => to.thread.post(() => void stream.abort()));
  try {
    await ask(() => stream.open(nodeIdentity, encodePeerMessage(message)));
    for await (const piece of pieces) await ask(() => stream.write(piece));
    await ask(() => stream.finish());
  } catch (error) {
    to.thread.post(() => void stream.abort());
    throw error;
  } finally {
    removeExitListener();
  }
}

/** On the receiver's thread. */
class SnapshotSink {
  private readonly handler: PeerHandler;
  private receiver: SnapshotReceiver | undefined;
  private isClosed = false;

  constructor(handler: PeerHandler) {
    this.handler = handler;
  }

  async open(nodeIdentity: NodeIdentity, bytes: Uint8Array): Promise<void> {
    this.handler.admitPeer(nodeIdentity);
    const message = decodePeerMessage(bytes);
    if (message.type !== 'snapshot') throw new DcacheError('INVALID_ARGUMENT', 'not a snapshot');
    const receiver = await this.handler.onSnapshotStream(message);
    if (this.isClosed) await receiver.abort();
    else this.receiver = receiver;
  }

  async write(piece: Uint8Array): Promise<void> {
    await this.receiver?.write(piece);
  }

  async finish(): Promise<void> {
    const { receiver } = this;
    if (receiver === undefined || this.isClosed) throw new DcacheError('UNREACHABLE', 'the stream has ended');
    this.isClosed = true;
    try {
      await receiver.finish();
    } catch (error) {
      await receiver.abort();
      throw error;
    }
  }

  async abort(): Promise<void> {
    if (this.isClosed) return;
    this.isClosed = true;
    await this.receiver?.abort();
  }
}
