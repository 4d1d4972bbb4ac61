/**
 * Streams one snapshot from node to node. The first piece identifies the sender and carries the Raft message, and the
 * others carry the file's bytes. The sender waits while the stream is full, and the receiver reads the next piece only
 * when the previous one is on disk, so both hold only a few pieces at a time.
 */
import type { Client, ClientWritableStream, ServerReadableStream } from '@grpc/grpc-js';
import { once } from 'node:events';
import type { PeerHandler, SnapshotReceiver } from '../../../actors/control/ports.js';
import { EMPTY_BYTES } from '../../../base/bytes.js';
import { DcacheError } from '../../../base/errors.js';
import { detach } from '../../../base/scheduling/detach.js';
import type { NodeIdentity } from '../../../core/cluster/membership/node-identity.js';
import { decodePeerMessage, encodePeerMessage } from '../../../core/raft/message-codec.js';
import type { SnapshotMessage } from '../../../core/raft/messages.js';
import { RaftDefinition, type SnapshotPiece, type SnapshotReply } from '../generated/dcache/v1/raft.js';
import { serviceDefinition } from '../service-definition.js';
import { fromGrpcError } from '../status.js';
import { readNodeIdentity } from './peer-messages.js';

const METHOD = serviceDefinition(RaftDefinition).snapshot;

/** Sends a snapshot and resolves when the receiver has made it durable. Rejects with a DcacheError. */
export async function streamSnapshot(
  client: Client,
  address: string,
  self: NodeIdentity,
  message: SnapshotMessage,
  pieces: AsyncIterable<Uint8Array>,
): Promise<void> {
  let stream: ClientWritableStream<SnapshotPiece> | undefined;
  const answered = new Promise<void>((resolve, reject) => {
    const { path, requestSerialize, responseDeserialize } = METHOD;
    const onReply = (error: Error | null, _reply?: SnapshotReply): void =>
      error === null ? resolve() : reject(fromGrpcError(error, address));
    stream = client.makeClientStreamRequest(path, requestSerialize, responseDeserialize, onReply);
  });
  const finished = new AbortController();
  try {
    const first = { speaker: self, message: encodePeerMessage(message), data: EMPTY_BYTES };
    await Promise.race([answered, writeAll(stream, first, pieces, finished.signal)]);
    await answered;
  } catch (error) {
    // A closed stream never drains, and a writer that waited for it would keep the file open.
    finished.abort();
    // The call must not be cancelled from within an HTTP/2 read callback (peer-link.ts).
    setImmediate(() => stream?.cancel());
    detach(answered, () => undefined); // The error of the cancelled call is expected.
    throw error;
  }
}

async function writeAll(
  stream: ClientWritableStream<SnapshotPiece> | undefined,
  first: SnapshotPiece,
  pieces: AsyncIterable<Uint8Array>,
  finished: AbortSignal,
): Promise<void> {
  if (stream === undefined) return;
  stream.write(first);
  for await (const data of pieces) {
    const hasSpace: boolean = stream.write({ speaker: undefined, message: EMPTY_BYTES, data });
    if (!hasSpace) await once(stream, 'drain', { signal: finished });
  }
  stream.end();
}

/** Receives a snapshot and resolves when it is durable and its Raft message has been processed. */
export async function receiveSnapshot(
  call: ServerReadableStream<SnapshotPiece, SnapshotReply>,
  handler: PeerHandler,
): Promise<void> {
  let receiver: SnapshotReceiver | undefined;
  try {
    for await (const item of call) {
      const piece = item as SnapshotPiece;
      if (receiver === undefined) {
        handler.admitPeer(readNodeIdentity(piece.speaker));
        receiver = await handler.onSnapshotStream(readMessage(piece.message));
      }
      if (piece.data.length > 0) await receiver.write(piece.data);
    }
    if (receiver === undefined) throw new DcacheError('INVALID_ARGUMENT', 'a snapshot stream without a first piece');
    await receiver.finish();
  } catch (error) {
    await receiver?.abort();
    throw error;
  }
}

function readMessage(bytes: Uint8Array): SnapshotMessage {
  const message = decodePeerMessage(bytes);
  if (message.type !== 'snapshot') throw new DcacheError('INVALID_ARGUMENT', 'a snapshot stream with another message');
  return message;
}
