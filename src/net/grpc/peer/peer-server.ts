/**
 * Serves the control port, passing Raft messages, handshakes and join requests from other nodes to the control actor.
 */
import type { Socket } from 'node:net';
import type { sendUnaryData, Server, ServerReadableStream, ServerUnaryCall } from '@grpc/grpc-js';
import type { PeerHandler } from '../../../actors/control/ports.js';
import { MalformedBytes } from '../../../base/byte-reader.js';
import { asDcacheError, DcacheError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { errorFields, type Logger } from '../../../base/log.js';
import { detach } from '../../../base/scheduling/detach.js';
import type { NodeIdentity } from '../../../core/cluster/membership/node-identity.js';
import { decodePeerMessage } from '../../../core/raft/message-codec.js';
import type { Link } from '../../link/link.js';
import { OPEN_PORT, type PortGuard } from '../../security/port-guard.js';
import { createGrpcServer } from '../channel.js';
import {
  RaftDefinition,
  type HelloRequest,
  type HelloResponse,
  type JoinRequest,
  type JoinResponse,
  type MessagesReply,
  type RaftMessages,
  type SnapshotPiece,
  type SnapshotReply,
} from '../generated/dcache/v1/raft.js';
import { bindGrpcServer, closeGrpcServer, abortGrpcServer } from '../server-connections.js';
import { serviceDefinition } from '../service-definition.js';
import { toGrpcStatus } from '../status.js';
import { acceptControlLink } from './control-link.js';
import { readControlMessage } from './control-messages.js';
import { readNodeIdentity, senderOf, writeJoinAnswer } from './peer-messages.js';
import { receiveSnapshot } from './snapshot-stream.js';

const CLOSE_GRACE_MS = 500;

export class PeerServer {
  private readonly server: Server;
  private readonly logger: Logger;
  private readonly guard: PortGuard;
  /** Called when an admitted peer has sent its handshake. */
  private readonly onHandshake: (nodeIdentity: NodeIdentity) => void;
  private handler: PeerHandler | undefined;
  /** One function per open message stream, which closes that stream. */
  private readonly streams = new Set<(error: DcacheError) => void>();
  private readonly links = new Set<Link>();

  constructor(
    logger: Logger,
    onHandshake: (nodeIdentity: NodeIdentity) => void = () => undefined,
    guard: PortGuard = OPEN_PORT,
  ) {
    this.guard = guard;
    this.logger = logger;
    this.onHandshake = onHandshake;
    this.server = createGrpcServer(LIMITS.maxPeerMessageBytes, 'nodes');
    this.server.addService(serviceDefinition(RaftDefinition), {
      hello: (call: ServerUnaryCall<HelloRequest, HelloResponse>, answer: sendUnaryData<HelloResponse>) =>
        this.answer(answer, () => Promise.resolve({ speaker: this.answerHello(call.request) })),
      join: (call: ServerUnaryCall<JoinRequest, JoinResponse>, answer: sendUnaryData<JoinResponse>) =>
        this.answer(answer, async () => {
          const { speaker, replaces } = call.request;
          return writeJoinAnswer(await this.ready().onJoinRequest(readNodeIdentity(speaker), replaces));
        }),
      messages: (call: ServerReadableStream<RaftMessages, MessagesReply>, answer: sendUnaryData<MessagesReply>) =>
        this.receiveMessages(call, answer),
      snapshot: (call: ServerReadableStream<SnapshotPiece, SnapshotReply>, answer: sendUnaryData<SnapshotReply>) =>
        this.answer(answer, async () => {
          await receiveSnapshot(call, this.ready());
          return {};
        }),
    });
  }

  /**
   * Starts listening and resolves with the port. Rejects with PORT_IN_USE or CONFIG_INVALID. Requests that arrive
   * before `serve` is called are told to retry.
   */
  listen(address: string): Promise<number> {
    return bindGrpcServer(this.server, address, '--control-listen', this.guard, (socket) => this.acceptLink(socket));
  }

  serve(handler: PeerHandler): void {
    this.handler = handler;
  }

  close(): Promise<void> {
    for (const end of this.streams) end(new DcacheError('SHUTTING_DOWN', 'this node is stopping'));
    for (const link of this.links) link.close();
    return closeGrpcServer(this.server, CLOSE_GRACE_MS);
  }

  /** Drops all connections of a node that has failed; see `runActorThread`. */
  disconnect(): void {
    for (const link of this.links) link.close();
    abortGrpcServer(this.server);
  }

  private acceptLink(socket: Socket): void {
    const link: Link = acceptControlLink(socket, {
      handler: () => this.ready(),
      // A refused peer learns the reason at its next handshake.
      onRefused: (error) => {
        const level = error instanceof DcacheError ? 'debug' : error instanceof MalformedBytes ? 'warn' : 'error';
        this.logger[level](errorFields(error), 'a message from a peer could not be processed');
      },
      onOver: () => this.links.delete(link),
    });
    this.links.add(link);
  }

  private ready(): PeerHandler {
    if (this.handler === undefined) throw new DcacheError('SHUTTING_DOWN', 'this node is starting; try again');
    return this.handler;
  }

  private answerHello(request: HelloRequest): HelloResponse['speaker'] {
    const handler = this.ready();
    const nodeIdentity = readNodeIdentity(request.speaker);
    handler.admitPeer(nodeIdentity);
    this.onHandshake(nodeIdentity);
    return handler.nodeIdentity();
  }

  /** Logs an internal error here. The peer is told only that this node's log has the details. */
  private refusalOf(error: unknown): ReturnType<typeof toGrpcStatus> {
    if (asDcacheError(error).code === 'INTERNAL')
      this.logger.error(errorFields(error), 'a message from a peer could not be processed');
    return toGrpcStatus(error);
  }

  private answer<Response>(answer: sendUnaryData<Response>, work: () => Promise<Response>): void {
    detach(
      Promise.resolve()
        .then(work)
        .then(
          (response) => answer(null, response),
          (error: unknown) => answer(this.refusalOf(error)),
        ),
      (error: unknown) => this.logger.error(errorFields(error), 'a reply to a peer could not be sent'),
    );
  }

  /**
   * Reads the stream until it is refused or the sender disconnects. The first message identifies the sender. Admission
   * is checked for every message, because the sender may be removed from the cluster meanwhile.
   */
  private receiveMessages(
    call: ServerReadableStream<RaftMessages, MessagesReply>,
    answer: sendUnaryData<MessagesReply>,
  ): void {
    let nodeIdentity: NodeIdentity | undefined;
    const end = (error?: unknown): void => {
      if (!this.streams.delete(end)) return;
      if (error === undefined) answer(null, {});
      else answer(this.refusalOf(error));
    };
    this.streams.add(end);
    call.on('data', (batch: RaftMessages) => {
      if (!this.streams.has(end)) return;
      try {
        nodeIdentity ??= readNodeIdentity(batch.speaker);
        this.ready().admitPeer(nodeIdentity);
        if (batch.messages.length > 0) this.ready().onPeerMessages(batch.messages.map(decodePeerMessage));
        const control = batch.controlMessages.map(readControlMessage);
        for (const message of control) if (message) this.ready().onControl(senderOf(nodeIdentity), message);
      } catch (error) {
        end(
          error instanceof MalformedBytes
            ? new DcacheError('INVALID_ARGUMENT', `unreadable message: ${error.message}`)
            : error,
        );
      }
    });
    call.on('end', () => end());
    call.on('cancelled', () => this.streams.delete(end));
    call.on('error', (error) => {
      this.streams.delete(end);
      this.logger.debug(errorFields(error), 'the stream of a peer broke');
    });
  }
}
