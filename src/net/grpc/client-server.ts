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
import type { DataPeer } from '../../actors/ecc/ports.js';
import type { RpcServer } from '../../actors/rpc-server.js';
import { assert } from '../../base/assert.js';
import { toLatin1 } from '../../base/bytes.js';
import { asDcacheError, DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { errorFields, type Logger } from '../../base/log.js';
import type { GroupLossReport } from '../../core/cluster/loss/loss-report.js';
import type { MapReport } from '../../core/cluster/map/map-report.js';
import type { Role } from '../../core/cluster/users/users.js';
import type { KvReply } from '../../core/store/replies.js';
import type { KvRequest } from '../../core/store/requests.js';
import { type Access, type Identity, AuthContext } from '../../service/access.js';
import { CAPTURE_STEPS } from '../../service/capture-messages.js';
import type { ClusterAdmin } from '../../service/cluster-admin.js';
import type { Connected } from '../../service/reports/activity/connected-clients.js';
import { type NodeActivity, visibleTo } from '../../service/reports/activity/node-activity.js';
import type { ClusterReport, EccNodeReport, NodeReport } from '../../service/reports/cluster-report.js';
import type { ScrubProgress, ScrubRun } from '../../service/scrub-run.js';
import { readAfterMismatch } from '../../service/text-reads.js';
import { ClientLinks } from '../protocols/forwarding/client-links.js';
import type { PubSub } from '../protocols/pubsub/pubsub.js';
import { authContextWith } from '../security/basic-login.js';
import { OPEN_PORT, type PortGuard } from '../security/port-guard.js';
import { encodeCaptureReply } from './capture-reply.js';
import { createGrpcServer } from './channel.js';
import {
  type AcceptLossRequest,
  type ActivityRequest,
  type AddNodeRequest,
  type CaptureRequest,
  ClusterDefinition,
  type EccStatus,
  type FindScriptRequest,
  type GroupLoss,
  type KillScriptsRequest,
  type MapResponse,
  type NodeActivityRequest,
  type NodeActivityResponse,
  type NodeStatusResponse,
  type ReadmitNodeRequest,
  type RemoveNodeRequest,
  type RemoveUserRequest,
  type ReshapeRequest,
  type RestartNodeRequest,
  type AwaitCompressionRequest,
  type AwaitRegistryRequest,
  type ChangeRegistryRequest,
  type ChangeSettingsRequest,
  type CheckSaveRequest,
  type SetPersistRequest,
  type StopClusterRequest,
  type TrainDictionaryRequest,
  type SampleValuesRequest,
  type ScrubRequest,
  type ScrubResponse,
  type SetUserRequest,
  type StatusResponse,
} from './generated/dcache/v1/cluster.js';
import { KvDefinition, type SessionResponse } from './generated/dcache/v1/kv.js';
import { bindGrpcServer, closeGrpcServer, identityOf, stopListening } from './server-connections.js';
import { decodeRequest, serviceDefinition, undecodedDefinition } from './service-definition.js';
import { replyMessage, type ReplyMessage, type WireReply, writeReply } from './session/kv-replies.js';
import { readRequest, type WireRequest } from './session/kv-requests.js';
import { SessionServer } from './session/session-server.js';
import { toGrpcStatus } from './status.js';
import { addToolServices } from './tool-services.js';
import { readUserSetting, writeUserReport } from './user-messages.js';

type Unary<Request, Response> = (call: ServerUnaryCall<Request, Response>, answer: sendUnaryData<Response>) => void;

type StreamCall = ServerDuplexStream<Buffer, SessionResponse> | ServerWritableStream<ScrubRequest, ScrubResponse>;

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
    addToolServices(this.server, service);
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
    void this.links.close(graceMs);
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

    this.server.addService(undecodedDefinition(KvDefinition), {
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
    const cluster =
      <Request, Response>(
        rpc: string,
        role: Role,
        work: (request: Request, authContext: AuthContext | undefined) => Promise<Response>,
      ): Unary<Request, Response> =>
      (call, answer) =>
        this.serve(rpc, answer, () =>
          this.service.counts.run(rpc, async () => {
            // The status can be queried even without a leader.
            const isAsked = this.service.access.isKnown || role !== 'read';
            const authContext = isAsked ? await this.authContextOf(call) : undefined;
            authContext?.requireRole(role);
            return work(call.request, authContext);
          }),
        );

    const methods = serviceDefinition(ClusterDefinition);
    methods.capture.responseSerialize = encodeCaptureReply;
    this.server.addService(methods, {
      status: cluster('status', 'read', async () => writeClusterReport(await admin.clusterReport())),
      nodeStatus: cluster('node-status', 'read', async () => writeNodeReport(await admin.nodeReport())),
      activity: cluster('activity', 'read', async ({ withinMs }: ActivityRequest, authContext) => ({
        nodes: (await admin.clusterActivity(withinMs)).map((node) => writeActivity(visibleTo(authContext, node))),
      })),
      nodeActivity: cluster('node-activity', 'read', ({ withinMs }: NodeActivityRequest, authContext) =>
        Promise.resolve(writeActivity(visibleTo(authContext, admin.nodeActivity(withinMs)))),
      ),
      map: cluster('map', 'read', () => Promise.resolve(writeMap(admin.clusterMap()))),
      addNode: cluster('add-node', 'admin', async ({ nodeId }: AddNodeRequest) => {
        await admin.addNode(nodeId);
        return {};
      }),
      removeNode: cluster('remove-node', 'admin', async ({ nodeId }: RemoveNodeRequest) => {
        await admin.removeNode(nodeId);
        return {};
      }),
      readmitNode: cluster('readmit-node', 'admin', async ({ nodeId }: ReadmitNodeRequest) => ({
        readmitted: await admin.readmitNode(nodeId),
      })),
      checkSave: cluster('check-save', 'admin', async ({ isLocal }: CheckSaveRequest) => ({
        checks: [...(await admin.checkSave(isLocal))],
      })),
      stopCluster: cluster('stop-cluster', 'admin', async (request: StopClusterRequest) => {
        const { unreached, outcomes } = await admin.stopCluster(request);
        return { unreached: [...unreached], outcomes: [...outcomes] };
      }),
      setPersist: cluster('set-persist', 'admin', async ({ persist }: SetPersistRequest) => {
        await admin.setPersist(persist);
        return {};
      }),
      changeSettings: cluster('change-settings', 'admin', async ({ changes }: ChangeSettingsRequest) => {
        // A new cluster reaches the required version in a moment.
        await this.service.untilFeature('liveSettings');
        await admin.changeSettings(changes);
        return {};
      }),
      changeRegistry: cluster('change-registry', 'admin', async ({ entries, ...rest }: ChangeRegistryRequest) => {
        const change = {
          ...rest,
          entries: entries.map(({ name, value }) => [toLatin1(name), toLatin1(value)] as const),
        };
        return { applied: await admin.changeRegistry(change) };
      }),
      awaitRegistry: cluster('await-registry', 'admin', async ({ revision }: AwaitRegistryRequest) => {
        await admin.awaitRegistry(revision);
        return {};
      }),
      restartNode: cluster('restart-node', 'admin', async ({ nodeId }: RestartNodeRequest) => {
        await admin.restartNode(nodeId);
        return {};
      }),
      acceptLoss: cluster('accept-loss', 'admin', async ({ dryRun, losses }: AcceptLossRequest) => {
        if (dryRun) return { losses: (await admin.previewLosses()).map(writeLoss) };
        await admin.acceptLosses(losses);
        return { losses: [] };
      }),
      acknowledgeLoss: cluster('acknowledge-loss', 'admin', async () => {
        await admin.acknowledgeLosses();
        return {};
      }),
      reshape: cluster('reshape', 'admin', async (request: ReshapeRequest) => {
        const plan = await admin.reshape(request);
        return { ...plan, nodes: [...plan.nodes], refusal: plan.refusal };
      }),
      setUser: cluster('set-user', 'admin', async (request: SetUserRequest) => {
        await admin.setUser(readUserSetting(request));
        return {};
      }),
      removeUser: cluster('remove-user', 'admin', async ({ name }: RemoveUserRequest) => {
        await admin.removeUser(name);
        return {};
      }),
      listUsers: cluster('list-users', 'admin', async () => ({
        users: (await admin.listUsers()).map(writeUserReport),
      })),
      findScript: cluster('find-script', 'admin', ({ digest }: FindScriptRequest) =>
        Promise.resolve({ text: admin.findScript(digest) }),
      ),
      killScripts: cluster('kill-scripts', 'admin', ({ functions }: KillScriptsRequest) =>
        Promise.resolve({ killed: admin.killScripts(functions ? 'function' : 'script') }),
      ),
      capture: cluster('capture', 'admin', (request: CaptureRequest, authContext) => {
        authContext?.requireBackupAccess();
        const step = CAPTURE_STEPS.find((known) => known === request.step);
        if (step === undefined)
          throw new DcacheError('INVALID_ARGUMENT', `a capture has the steps ${CAPTURE_STEPS.join(', ')}`);
        return admin.capture({ ...request, step });
      }),
      sampleValues: cluster('sample-values', 'admin', ({ maxBytes }: SampleValuesRequest, authContext) => {
        authContext?.requireBackupAccess();
        const { storedBytes, values } = admin.compression.sampleValues(maxBytes);
        return Promise.resolve({ storedBytes, values: [...values] });
      }),
      trainDictionary: cluster('train-dictionary', 'admin', async (request: TrainDictionaryRequest) => {
        await admin.compression.trainDictionary(request);
        return {};
      }),
      awaitCompression: cluster('await-compression', 'admin', async ({ isLocal }: AwaitCompressionRequest) => {
        await admin.compression.awaitCompression(isLocal);
        return {};
      }),
      scrub: (call: ServerWritableStream<ScrubRequest, ScrubResponse>) => {
        this.admit(call, (authContext) => {
          authContext.requireRole('admin');
          serveScrub(admin, call);
        });
      },
    });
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

  private authContextOf(call: ServerUnaryCall<unknown, unknown> | StreamCall): AuthContext | Promise<AuthContext> {
    return authContextOf(this.service.access, identityOf(this.server, call), call);
  }

  /** Starts a streaming call, or fails it with the reason why its caller is not admitted. */
  private admit(call: StreamCall, begin: (authContext: AuthContext) => void): void {
    const refuse = (error: unknown): void => void call.emit('error', toGrpcStatus(asDcacheError(error)));
    try {
      this.requireOpen();
      const authContext = this.authContextOf(call);
      if (authContext instanceof AuthContext) begin(authContext);
      else authContext.then(begin).catch(refuse);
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
    return writeReply(reply);
  }

  private serve<Response>(rpc: string, answer: sendUnaryData<Response>, work: () => Promise<Response>): void {
    Promise.resolve()
      .then(() => {
        this.requireOpen();
        return work();
      })
      .then(
        (response) => answer(null, response),
        (error: unknown) => {
          const failure = asDcacheError(error);
          if (failure.code === 'INTERNAL') this.logger.error({ rpc, ...errorFields(error) }, 'a request failed');
          answer(toGrpcStatus(failure));
        },
      )
      .catch((error: unknown) => this.logger.error({ rpc, ...errorFields(error) }, 'a reply could not be sent'));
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
  const from = call.getPeer().replace(/:\d+$/, '');
  return authContextWith(access, { identity, from, authorization: authorization?.toString() });
}

/**
 * Converts a cluster report to its message. Clients use the message directly, since its type is compatible with the
 * report's.
 */
function writeClusterReport(report: ClusterReport): StatusResponse {
  const { nodes, heldBackBy, map, catchingUp = false } = report;
  return {
    ...report,
    catchingUp,
    nodes: nodes.map(writeNodeReport),
    heldBackBy: [...heldBackBy],
    map: map && writeMap(map),
  };
}

function writeNodeReport(report: NodeReport): NodeStatusResponse {
  const snapshots = report.snapshots.map((snapshot) => ({ ...snapshot }));
  const jobs = [...(report.jobs ?? [])];
  return { ...report, bytesFor: { ...report.bytesFor }, ecc: report.ecc && writeEcc(report.ecc), snapshots, jobs };
}

function writeEcc(ecc: EccNodeReport): EccStatus {
  return {
    ...ecc,
    persistence: ecc.persistence,
    lostGroups: [...ecc.lostGroups],
    transfers: ecc.transfers.map((transfer) => ({ ...transfer })),
  };
}

function writeLoss(loss: GroupLossReport): GroupLoss {
  const { over, silent, survivors, fates, missing } = loss;
  const lists = { over: [...over], silent: [...silent], survivors: [...survivors] };
  return { ...loss, ...lists, fates: [...fates], missing: [...missing], copies: [...loss.copies] };
}

function writeMap(map: MapReport): MapResponse {
  return { ...map, groups: map.groups.map(writeGroup), reshape: map.reshape, restarts: [...(map.restarts ?? [])] };
}

function writeGroup(group: MapReport['groups'][number]): MapResponse['groups'][number] {
  return { ...group, positions: group.positions.map((position) => ({ ...position })) };
}

/** Converts a node's activity to its message. Clients use the message directly, since its type is compatible. */
function writeActivity(activity: NodeActivity): NodeActivityResponse {
  const { nodeId, nowMs, samples, slow, busiest, spanning, largest, clients, events, evicted } = activity;
  return {
    nodeId,
    nowMs,
    samples: samples.map((sample) => ({ ...sample, latencies: [...sample.latencies] })),
    slow: slow.map((request) => ({ ...request })),
    spanning: spanning.map((key) => ({ ...key })),
    busiest: busiest.map((key) => ({ ...key })),
    evicted: evicted && { ...evicted, named: [...evicted.named] },
    largest: largest.map((value) => ({ ...value })),
    clients: clients.map((client) => ({ ...client })),
    events: events.map((event) => ({ ...event })),
  };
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
  run.done.then(
    (progress) => {
      clearInterval(timer);
      send(progress, true);
      call.end();
    },
    (error: unknown) => call.emit('error', toGrpcStatus(asDcacheError(error))),
  );
}
