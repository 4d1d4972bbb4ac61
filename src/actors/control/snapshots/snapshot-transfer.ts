/**
 * Transfers snapshots between nodes. The Raft message travels with the file that it names, and is delivered once that
 * file is durable.
 */
import { DcacheError } from '../../../base/errors.js';
import { errorFields, type Logger } from '../../../base/log.js';
import type { SnapshotMessage } from '../../../core/raft/messages.js';
import type { SnapshotFiles } from '../../snapshots/snapshot-files.js';
import type { PeerTransport, SnapshotReceiver } from '../ports.js';
import { decodeDescription } from './snapshot-description.js';

/** The progress of a snapshot being sent to a follower; `doneBytes` <= `totalBytes`. */
export interface SnapshotSending {
  readonly raftId: number;
  readonly totalBytes: number;
  readonly doneBytes: number;
  /** The average rate since the transfer began. */
  readonly bytesPerSecond: number;
}

interface InProgress {
  readonly raftId: number;
  readonly totalBytes: number;
  readonly sinceMs: number;
  doneBytes: number;
}

export interface SnapshotTransferDeps {
  readonly transport: Pick<PeerTransport, 'sendSnapshot'>;
  readonly files: SnapshotFiles;
  readonly logger: Logger;
  readonly nowMs: () => number;
  /** Called when the file that `message` names is durable on this node. */
  onArrived(message: SnapshotMessage): void;
  /** Reports whether the peer has accepted the snapshot. */
  onSent(raftId: number, succeeded: boolean): void;
}

export class SnapshotTransfer {
  private readonly deps: SnapshotTransferDeps;
  private readonly inProgress = new Set<InProgress>();

  constructor(deps: SnapshotTransferDeps) {
    this.deps = deps;
  }

  get sending(): readonly SnapshotSending[] {
    const nowMs = this.deps.nowMs();
    return [...this.inProgress].map(({ raftId, totalBytes, doneBytes, sinceMs }) => {
      const bytesPerSecond = nowMs <= sinceMs ? 0 : Math.round((doneBytes * 1000) / (nowMs - sinceMs));
      return { raftId, totalBytes, doneBytes, bytesPerSecond };
    });
  }

  /** Sends a snapshot. Never rejects; the outcome is reported through `onSent`. */
  async send(message: SnapshotMessage): Promise<void> {
    const { transport, files, logger } = this.deps;
    const { index } = message.snapshot.metadata;
    logger.info({ to: message.to, index }, 'sending a snapshot');
    let succeeded = false;
    let inProgress: InProgress | undefined;
    try {
      const { file } = decodeDescription(message.snapshot.data);
      inProgress = { raftId: message.to, totalBytes: file.bytes, doneBytes: 0, sinceMs: this.deps.nowMs() };
      this.inProgress.add(inProgress);
      await transport.sendSnapshot(message, counted(files.read(file), inProgress));
      succeeded = true;
    } catch (error) {
      logger.warn({ to: message.to, index, ...errorFields(error) }, 'a snapshot could not be sent');
    } finally {
      if (inProgress !== undefined) this.inProgress.delete(inProgress);
    }
    this.deps.onSent(message.to, succeeded);
  }

  /**
   * Starts receiving a snapshot. Rejects if the file cannot be created.
   * @throws MalformedBytes if the message names no snapshot.
   */
  async receive(message: SnapshotMessage): Promise<SnapshotReceiver> {
    const { metadata, data } = message.snapshot;
    const { file } = decodeDescription(data);
    const writer = await this.deps.files.create(metadata.index, metadata.term);
    let received = 0;
    return {
      write: (piece) => {
        received += piece.length;
        if (received <= file.bytes) return writer.write(piece);
        throw new DcacheError('INVALID_ARGUMENT', `the snapshot is longer than the ${file.bytes} bytes announced`);
      },
      abort: () => writer.abort(),
      finish: async () => {
        const written = await writer.finish();
        if (written.name !== file.name || written.bytes !== file.bytes) {
          throw new DcacheError('INVALID_ARGUMENT', 'the snapshot arrived damaged; send it again');
        }
        this.deps.onArrived(message);
      },
    };
  }
}

/** Counts a piece as sent when the next one is requested, which means that the transport has capacity again. */
async function* counted(pieces: AsyncIterable<Uint8Array>, inProgress: InProgress): AsyncIterable<Uint8Array> {
  for await (const piece of pieces) {
    const { length } = piece;
    yield piece;
    inProgress.doneBytes += length;
  }
}
