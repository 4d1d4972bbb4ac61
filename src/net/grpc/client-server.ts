/**
 * Serves the client port: the Kv and Cluster services, the services that gRPC tools use, and links from the dcache
 * client library. It is a thin layer that translates requests and replies.
 */
import type {
  Metadata,
  sendUnaryData,
  Server,
  ServerDuplexStream,
  ServerUnaryCall,
  ServerWritableStream,
} from '@grpc/grpc-js';
import type { DataPeer } from '../../core/cluster/view.js';
import type { RpcServer } from '../../actors/rpc-server.js';
import { unmapped } from '../../base/address.js';
import { assert } from '../../base/assert.js';
import { asDcacheError, DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { errorFields, type Logger } from '../../base/log.js';
import { detach, rethrow } from '../../base/scheduling/detach.js';
import type { KvReply } from '../../protocol/replies.js';
import type { KvRequest } from '../../protocol/requests.js';
import { type Access, type Identity, AuthContext } from '../../service/access.js';
import type { ClusterAdmin } from '../../service/cluster-admin.js';
import type { Connected } from '../../service/reports/activity/connected-clients.js';
import type { ScrubProgress, ScrubRun } from '../../service/scrub-run.js';
import { readAfterMismatch } from '../../service/text-reads.js';
import { ClientLinks } from '../protocols/forwarding/client-links.js';
import type { PubSub } from '../protocols/pubsub/pubsub.js';
import { authContextWith } from '../security/basic-login.js';
import { OPEN_PORT, type PortGuard } from '../security/port-guard.js';
import { encodeCaptureReply } from './capture-reply.js';
import { createGrpcServer } from './channel.js';
import { type CallName, CLUSTER_CALLS, type RequestOf as ClusterRequest } from './cluster-calls.js';
import { ClusterDefinition, type ScrubRequest, type ScrubResponse } from './generated/dcache/v1/cluster.js';
import { KvDefinition, type SessionResponse } from './generated/dcache/v1/kv.js';
import { bindGrpcServer, closeGrpcServer, identityOf, stopListening } from './server-connections.js';
import { decodeRequest, serviceDefinition, undecodedDefinition } from './service-definition.js';
import { replyMessage, type ReplyMessage, type WireReply, writeReply } from './session/kv-replies.js';
import { readRequest, type WireRequest } from './session/kv-requests.js';
import { SessionServer } from './session/session-server.js';
import { toGrpcStatus } from './status.js';
import { addToolServices } from './tool-services.js';
import { withEncodableReplies } from './session/session-replies.js';

type Unary<Request, Response> = (call: ServerUnaryCall<Request, Response>, answer: sendUnaryData<Response>) => void;

type StreamCall = Call & { emit(event: 'error', status: object): boolean };

/** The request kinds that have their own RPC in addition to the Session. */
type RpcKind = Exclude<WireRequest['$case'], 'newer' | 'changeHash'>;
type RequestOf<Kind extends RpcKind> = Extract<WireRequest, { $case: Kind }>;

export class ClientServer {
  private readonly server: Server;
  private readonly service: RpcServer;
  private readonly admin: ClusterAdmin;
  private readonly logger: Logger;
  private readonly sessions = new Set<SessionServer>();
  /** See `UploadsDeps`. */
  private readonly queued = { bytes: 0 };
  private readonly linkPeer: DataPeer | undefined;
  private readonly guard: PortGuard;
  private readonly links: ClientLinks;
  private isWithdrawn = false;

  /**
   * @param linkPeer This node, if it accepts forwarding links. Other nodes learn of it on their sessions.
   * @param pubSub Receives the messages that other nodes publish.
   */
  constructor(
    service: RpcServer,
    admin: ClusterAdmin,
    logger: Logger,
    linkPeer?: DataPeer,
    guard: PortGuard = OPEN_PORT,
    pubSub?: PubSub,
  ) {
    this.guard = guard;
    this.links = new ClientLinks(service, logger, pubSub);
    this.service = service;
    this.admin = admin;
    this.logger = logger;
    this.linkPeer = linkPeer;
    this.server = createGrpcServer(LIMITS.maxClientMessageBytes, 'clients');
    this.addKv();
    this.addCluster();
    addToolServices(this.server, service, (call, begin) => this.admit(call, begin));
  }

  /** Starts listening and resolves with the port. Rejects with PORT_IN_USE or CONFIG_INVALID. */
  listen(address: string): Promise<number> {
    return bindGrpcServer(this.server, address, '--listen', this.guard, (socket, identity) => {
      this.links.take(socket, identity);
    });
  }

  /** Closes the server, allowing requests in flight up to `graceMs` to complete. */
  close(graceMs: number): Promise<void> {
    if (!this.isWithdrawn) this.dismissClients(graceMs);
    return closeGrpcServer(this.server, graceMs);
  }

  /** Refuses everything new, but keeps the calls in flight until `close`. */
  withdraw(graceMs: number): void {
    this.isWithdrawn = true;
    stopListening(this.server);
    this.dismissClients(graceMs);
  }

  private dismissClients(graceMs: number): void {
    for (const session of this.sessions) session.shutDown();
    detach(this.links.close(graceMs), rethrow);
  }

  private requireOpen(): void {
    if (this.isWithdrawn) throw new DcacheError('SHUTTING_DOWN', 'the node is stopping; try another node');
  }

  private addKv(): void {
    const kv =
      <Kind extends RpcKind>(kind: Kind): Unary<Buffer, ReplyMessage<Kind>> =>
      (call, answer) =>
        this.serve(kind, answer, async () => {
          const value = decodeRequest<unknown>(KvDefinition.methods[kind].requestType, call.request);
          const request = { $case: kind, value } as RequestOf<Kind>; // This is one member of the union by construction.
          return replyMessage(kind, await this.execute(request, await this.authContextOf(call), call));
        });

    const methods = undecodedDefinition(KvDefinition);
    const session = methods['session']!;
    session.responseSerialize = withEncodableReplies(session.responseSerialize, this.service.errors);
    this.server.addService(methods, {
      get: kv('get'),
      set: kv('set'),
      delete: kv('delete'),
      inspect: kv('inspect'),
      expire: kv('expire'),
      increment: kv('increment'),
      add: kv('add'),
      append: kv('append'),
      overwrite: kv('overwrite'),
      transaction: kv('transaction'),
      scan: kv('scan'),
      count: kv('count'),
      flush: kv('flush'),
      session: (call: ServerDuplexStream<Buffer, SessionResponse>) => {
        this.admit(call, (authContext) => this.openSession(call, authContext));
      },
    });
  }

  private addCluster(): void {
    const { admin } = this;
    const methods = serviceDefinition(ClusterDefinition);
    methods.capture.responseSerialize = encodeCaptureReply;
    const names = Object.keys(CLUSTER_CALLS) as CallName[];
    this.server.addService(methods, {
      ...Object.fromEntries(names.map((name) => [name, this.clusterHandler(name)])),
      scrub: (call: ServerWritableStream<ScrubRequest, ScrubResponse>) => {
        this.admit(call, (authContext) => {
          authContext.requireRole('admin');
          serveScrub(admin, call);
        });
      },
    });
  }

  private clusterHandler<Name extends CallName>(name: Name): Unary<ClusterRequest<Name>, object> {
    const { kind, serve } = CLUSTER_CALLS[name];
    const { service, admin } = this;
    const rpc = name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
    return (call, answer) =>
      this.serve(rpc, answer, () =>
        service.counts.run(rpc, async () => {
          // The status can be queried even without a leader, except that a password cannot be checked then.
          const isEarly = kind === 'status' && !service.access.isKnown && !identityOf(this.server, call).requiresAuth;
          const authContext = isEarly ? undefined : await this.authContextOf(call);
          authContext?.requireRole(kind === 'status' ? 'read' : 'admin');
          // The current settings are known only once the node has caught up.
          if (name === 'changeSettings') await service.untilCaughtUp();
          return (await Promise.resolve(serve(admin, call.request, authContext))) ?? {};
        }),
      );
  }

  get clients(): readonly Connected[] {
    return [...this.sessions]
      .filter(({ isClientSession }) => isClientSession)
      .map(({ authContext }) => ({
        from: authContext.from,
        protocol: 'gRPC',
        user: authContext.user?.name ?? '',
        listening: 0,
      }));
  }

  private openSession(call: ServerDuplexStream<Buffer, SessionResponse>, authContext: AuthContext): void {
    const { service, queued, linkPeer, logger } = this;
    const session = new SessionServer({ call, authContext, service, queued, linkPeer, logger });
    this.sessions.add(session);
    call.once('close', () => this.sessions.delete(session));
  }

  private authContextOf(call: Call): AuthContext | Promise<AuthContext> {
    return authContextOf(this.service.access, identityOf(this.server, call), call);
  }

  /** Starts a streaming call, or fails it with the reason why its caller is not admitted. */
  private admit(call: StreamCall, begin: (authContext: AuthContext) => void): void {
    const refuse = (error: unknown): void => void call.emit('error', toGrpcStatus(asDcacheError(error)));
    try {
      this.requireOpen();
      const authContext = this.authContextOf(call);
      if (authContext instanceof AuthContext) begin(authContext);
      else detach(authContext.then(begin), refuse);
    } catch (error) {
      refuse(error);
    }
  }

  private async execute(
    wire: WireRequest,
    authContext: AuthContext,
    call: ServerUnaryCall<unknown, unknown>,
  ): Promise<WireReply> {
    authContext.checkConnection(false);
    const request = readRequest(wire);
    const execute = (next: KvRequest): Promise<KvReply> =>
      this.service.execute(authContext, next, timeoutOf(call), false);
    const reply = await execute(request).catch((error: unknown) => {
      const failure = asDcacheError(error);
      if (failure.code !== 'WRONG_TYPE' || request.type !== 'get' || request.hash !== undefined) throw error;
      return readAfterMismatch(request, failure, execute);
    });
    assert(reply.type !== 'pinned', 'a unary get does not ask for a pinned value');
    if (reply.type === 'get' && (reply.value?.length ?? 0) > LIMITS.maxAssembledBytes) {
      const problem = `a unary call returns at most ${LIMITS.maxAssembledBytes} bytes`;
      throw new DcacheError('VALUE_TOO_LARGE', `${problem}: read the value in ranges, or through a Session`);
    }
    return writeReply(reply);
  }

  private serve<Response>(rpc: string, answer: sendUnaryData<Response>, work: () => Promise<Response>): void {
    detach(
      Promise.resolve()
        .then(() => {
          this.requireOpen();
          return work();
        })
        .then(
          (response) => answer(null, response),
          (error: unknown) => answer(toGrpcStatus(this.service.errors.failureOf(error, true, { rpc }))),
        ),
      (error: unknown) => this.logger.error({ rpc, ...errorFields(error) }, 'a reply could not be sent'),
    );
  }
}

/** Returns the time left until the client's deadline, or 0 if it set none. */
function timeoutOf(call: ServerUnaryCall<unknown, unknown>): number {
  const deadline = call.getDeadline();
  const leftMs = Number(deadline) - Date.now();
  return Number.isFinite(leftMs) ? Math.max(1, Math.floor(leftMs)) : 0;
}

/** The parts of a call that identify its caller. */
interface Call {
  readonly metadata: Metadata;
  getPeer(): string;
}

/** Authenticates a call. Throws or rejects with NOT_AUTHENTICATED. */
function authContextOf(access: Access, identity: Identity, call: Call): AuthContext | Promise<AuthContext> {
  const [authorization] = call.metadata.get('authorization');
  // A caller's port differs for each connection.
  const from = unmapped(call.getPeer().replace(/:\d+$/, ''));
  return authContextWith(access, { identity, from, authorization: authorization?.toString() });
}

const PROGRESS_INTERVAL_MS = 200;

/**
 * Serves the Scrub call of the Cluster service: starts a scrub of this node and streams its progress until it finishes.
 *
 * The scrub continues if the caller disconnects.
 */
function serveScrub(admin: ClusterAdmin, call: ServerWritableStream<ScrubRequest, ScrubResponse>): void {
  let run: ScrubRun;
  try {
    run = admin.scrub();
  } catch (error) {
    call.emit('error', toGrpcStatus(asDcacheError(error)));
    return;
  }
  const send = (progress: ScrubProgress, done: boolean): void => void call.write({ ...progress, done });
  const timer = setInterval(() => send(run.progress, false), PROGRESS_INTERVAL_MS);
  for (const end of ['cancelled', 'close', 'error']) call.on(end, () => clearInterval(timer));
  detach(
    run.done.then(
      (progress) => {
        clearInterval(timer);
        send(progress, true);
        call.end();
      },
      (error: unknown) => call.emit('error', toGrpcStatus(asDcacheError(error))),
    ),
    rethrow,
  );
}
