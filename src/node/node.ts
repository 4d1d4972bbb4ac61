/**
 * Assembles a node from its components, and starts and stops them in order. The main thread runs the client port, the
 * data plane (raft or ecc) and the HTTP port. The control thread runs Raft, its log and the control port.
 */
import { randomBytes } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import type { ControlActor } from '../actors/control/control-actor.js';
import { markForTransfer } from '../actors/control/control-options.js';
import { newLeaseMemory } from '../actors/control/ecc/lease-memory.js';
import type { ControlEvent } from '../actors/control/events.js';
import type { DataPlane } from '../actors/data/data-plane.js';
import { FieldSweeper } from '../actors/data/field-sweeper.js';
import { WorkingMemory } from '../actors/data/working-memory.js';
import { RpcServer } from '../actors/rpc-server.js';
import type { ActorRef } from '../actors/runtime/actor.js';
import type { ThreadActor } from '../actors/runtime/thread-actor.js';
import { parseAddress } from '../base/address.js';
import { assert } from '../base/assert.js';
import { asDcacheError } from '../base/errors.js';
import { appliedVersion } from '../base/features.js';
import { errorFields, type Logger } from '../base/log.js';
import { eventLoopScheduler } from '../base/scheduling/scheduler.js';
import { failureTimeoutTicks } from '../core/cluster/discovery/discovery.js';
import { stopsAllMembers } from '../core/cluster/membership/machines.js';
import type { NodeIdentity } from '../core/cluster/membership/node-identity.js';
import type { ClusterView } from '../core/cluster/view.js';
import type { Zstandard } from '../core/compression/zstandard.js';
import { KeyWatch } from '../core/store/watch/key-watch.js';
import { ClientServer } from '../net/grpc/client-server.js';
import { type Health, type HttpServer, startHttpServer } from '../net/http/http-server.js';
import { PubSub } from '../net/protocols/pubsub/pubsub.js';
import { ConnectionLimit } from '../net/security/connection-limits.js';
import { PasswordLogins } from '../net/security/logins.js';
import { type PortProtocol, createSecurity, type Security } from '../net/security/node-security.js';
import { measureEventLoopDelay } from '../platform/metrics/event-loop-delay.js';
import { expose } from '../platform/metrics/exposition.js';
import { MetricsRecorder } from '../platform/metrics/recorder.js';
import { sharedZstandard } from '../platform/system/zstandard.js';
import { Sentinel } from '../redis/sentinel/sentinel.js';
import { NodeScripts } from '../redis/server/node-scripts.js';
import { Access } from '../service/access.js';
import { countFlush } from '../service/dictionary-retirement.js';
import { KeyLookup } from '../service/key-lookup.js';
import type { Connected } from '../service/reports/activity/connected-clients.js';
import type { NodeReport } from '../service/reports/cluster-report.js';
import { TopologyUpdates, topologyOf } from '../service/topology.js';
import { NodeBackups } from './backup/node-backups.js';
import { NodeAdmin } from './cluster-admin.js';
import type { NodeConfig } from './config/config.js';
import { NodeSettings } from './config/node-settings.js';
import { ControlEvents } from './control-events.js';
import { EccPlane } from './ecc-plane.js';
import { beatMs, newLivenessMemory, livenessWriter } from './liveness.js';
import { openProcessMemory, type ProcessMemory } from './memory/process-memory.js';
import { ActivityWatch } from './monitoring/activity-watch.js';
import { CommitGauge, registerGauges } from './monitoring/gauges.js';
import { LogHealth } from './monitoring/log-health.js';
import { Overviews } from './monitoring/overviews.js';
import { StartCommands } from './monitoring/start-commands.js';
import type { Invocation } from './monitoring/start-line.js';
import type { NodeListener } from './node-listener.js';
import type { NodePlane, NodePlaneDeps } from './node-plane.js';
import { newNodeIdentity } from './own-identity.js';
import { RaftPlane } from './raft-plane.js';
import { ClientFailover } from './redis/client-failover.js';
import { PeerScripts } from './redis/peer-scripts.js';
import { servesUsersOnly } from './redis/redis-node.js';
import { RedisPorts } from './redis/redis-ports.js';
import { startControl } from './start-control.js';
import { checkWorkerCount } from './workers/worker-count.js';

/** How long a stopping node keeps serving the requests that it has accepted. */
const DRAIN_MS = 5_000;
/** How long a stopping leader waits for a successor. */
const HAND_OVER_MS = 1_500;
/** How long a metrics scrape waits for the control thread. */
const SCRAPE_WAIT_MS = 250;
/** The reply to a client that speaks plaintext to a TLS port. */
const REDIS: PortProtocol = {
  protocols: [],
  refusal: '-ERR this port requires TLS: connect with rediss:// or --tls\r\n',
};
const HTTP: PortProtocol = {
  protocols: ['http/1.1'],
  refusal:
    'HTTP/1.1 400 Bad Request\r\nConnection: close\r\nContent-Length: 38\r\n\r\nThis port requires TLS: use ' +
    'https://.\n',
};

export class Node {
  readonly config: NodeConfig;
  private readonly logger: Logger;
  private readonly listener: NodeListener;
  private readonly metrics = new MetricsRecorder();
  private readonly commitGauge: CommitGauge;
  private readonly memory: ProcessMemory;
  private readonly plane: NodePlane;
  /** The data plane's store. */
  private readonly store: DataPlane;
  private readonly lease = newLeaseMemory();
  private readonly logHealth: LogHealth;
  private readonly nodeIdentity: NodeIdentity;
  private readonly security: Security;
  private readonly topology: TopologyUpdates;
  private readonly service: RpcServer;
  private readonly activity: ActivityWatch;
  private readonly overviews: Overviews;
  private readonly settings: NodeSettings;
  private readonly admin: NodeAdmin;
  private readonly starts: StartCommands;
  private readonly pubSub: PubSub;
  private readonly clientServer: ClientServer;
  private readonly scripts: NodeScripts;
  private readonly redisPorts: RedisPorts;
  private readonly failover: ClientFailover;
  private readonly controlEvents: ControlEvents;
  private control: ThreadActor<ControlActor, ControlEvent> | undefined;
  private httpServer: HttpServer | undefined;
  private stopMeasuring: () => void = () => undefined;
  private starting = Promise.resolve();
  private stopping: Promise<void> | undefined;
  private hasSaved = false;

  private constructor(
    config: NodeConfig,
    logger: Logger,
    listener: NodeListener,
    invocation: Invocation,
    zstandard: Zstandard,
  ) {
    this.config = config;
    this.logger = logger;
    this.listener = listener;
    this.nodeIdentity = newNodeIdentity(config);
    this.logHealth = new LogHealth(config, logger, () => {
      // Clients that take this node for the leader or a primary would otherwise wait for it. A lone node has no others to send them to.
      this.store.setOutOfService(this.view?.size === 1 ? undefined : this.logHealth.problem);
    });
    this.security = createSecurity(config.security, {
      logger: logger.child('security'),
      onRefused: (reason) => this.metrics.counter('refusedConnections', { reason }).add(),
      clusterVersion: () => appliedVersion(this.view),
    });
    this.memory = openProcessMemory(logger.child('memory'));
    const watch = new KeyWatch();
    this.scripts = new NodeScripts(logger.child('scripts'), watch);
    this.scripts.engine.clusterVersion = () => this.service.appliedVersion;
    this.scripts.engine.isExpiryPaused = () => this.settings.pausedSinceMs !== undefined;
    const settings = new NodeSettings(
      config,
      (entries) => this.admin.proposeSettings(entries),
      () => this.plane.store.map,
    );
    this.settings = settings;
    const workingMemory = new WorkingMemory({
      scheduler: eventLoopScheduler,
      metrics: this.metrics,
      logger: logger.child('memory'),
      onReleased: (bytes) => this.memory.onGarbage(bytes),
    });
    const deps: NodePlaneDeps = {
      settings,
      config,
      logger,
      metrics: this.metrics,
      nodeIdentity: this.nodeIdentity,
      lease: this.lease,
      security: this.security,
      scripts: this.scripts.engine,
      watch,
      memory: this.memory,
      workingMemory,
      zstandard,
      control: () => this.control?.ref,
      submit: (requests, onHandled) => this.control?.tell('submit', markForTransfer(requests), onHandled),
      report: (report) => this.control?.tell('report', report),
      print: (line) => listener.onProgress?.(line),
      onFailure: (error) => this.fail(error),
    };
    this.plane = config.ecc === undefined ? new RaftPlane(deps) : new EccPlane(deps, config.ecc);
    const { nodeIdentity } = this;
    const { store } = this.plane;
    this.store = store;
    const sweeper = new FieldSweeper({ plane: store, scheduler: eventLoopScheduler, logger: logger.child('expiry') });
    watch.onSweepDue = (key) => {
      // In raft mode every replica runs active expiry.
      if (config.ecc !== undefined || this.view?.role === 'leader') sweeper.onDue(key);
    };
    const peerScripts = new PeerScripts(config.nodeId, store, this.security.dialer);
    this.scripts.findRemote = peerScripts.find;
    this.scripts.killRemote = peerScripts.kill;
    this.topology = new TopologyUpdates(() => topologyOf(config.mode, store));
    const logins = new PasswordLogins({
      logger: logger.child('logins'),
      nowMs: () => performance.now(),
      pause: (ms) => (ms <= 0 ? Promise.resolve() : pause(ms, undefined, { ref: false })),
      onFailed: () => this.metrics.counter('failedLogins', {}).add(),
    });
    this.service = new RpcServer(store, this.topology, this.metrics, new Access(logins, false), workingMemory);
    const { service } = this;
    this.activity = new ActivityWatch(
      config.nodeId,
      service.activity,
      this.metrics,
      store,
      () => this.connected,
      logger,
    );
    watch.onRemoved = (reason, record) => this.activity.onRemoved(reason, record, config.ecc === undefined);
    const control = (): ActorRef<ControlActor> | undefined => this.control?.ref;
    this.commitGauge = new CommitGauge(this.metrics, store, control, logger);
    const redisAddress = (): string => this.redisAddress;
    this.starts = new StartCommands(config.dataFolder, logger.child('known-starts'));
    settings.subscribe(() => {
      service.activity.slowRequests.thresholdMs = settings.slowMs;
      logger.info(settings.overrides, "the cluster's settings changed; they override this node's flags");
    });
    this.admin = new NodeAdmin({
      settings,
      service,
      lockedPorts: () => this.redisPorts.locked,
      config,
      plane: store,
      activity: this.activity,
      nodeIdentity,
      dialer: this.security.dialer,
      control,
      redisAddress,
      sentinel: () => this.sentinelPort,
      scripts: this.scripts,
      startCommand: invocation.startCommand,
      starts: this.starts,
      restart: listener.onRestartAsked,
      stop: listener.onStopAsked,
      persistence: this.plane.persistence,
    });
    service.retireDictionaries = async () => {
      const mayHaveAny = settings.compression.isOn || store.hasDictionaries;
      if (mayHaveAny && service.features.zstandard) await countFlush(this.admin.registry);
    };
    this.overviews = new Overviews(this.admin, invocation.connectionArguments);
    const linkPeer = config.ecc === undefined ? undefined : nodeIdentity;
    this.pubSub = new PubSub({
      topology: this.topology,
      ownAddress: nodeIdentity.clientAddress,
      dialer: this.security.dialer,
      logger: logger.child('pubsub'),
      watch,
      setKeyEvents: (letters, forwardToLeader) => this.admin.setKeyEvents(letters, forwardToLeader),
    });
    const onRefused = (): void => this.metrics.counter('refusedConnections', { reason: 'limit' }).add();
    const clients = new ConnectionLimit(config.connections.clients, config.connections.peers, onRefused);
    this.clientServer = new ClientServer(
      service,
      this.admin,
      logger.child('client-port'),
      linkPeer,
      clients.guard(this.security.guardClients({ protocols: ['h2'], refusal: '' })),
      this.pubSub,
    );
    const sentinel = new Sentinel({
      nodeId: config.nodeId,
      masterName: config.sentinelName,
      downAfterMs: failureTimeoutTicks(config.timings) * config.timings.tickMs,
      requestFailover: (request) => this.control?.tell('requestFailover', request),
    });
    this.redisPorts = new RedisPorts({
      settings,
      config,
      plane: this.plane,
      service,
      scripts: this.scripts,
      registry: this.admin.registry,
      backups: new NodeBackups({
        totals: service.activity.totals,
        dataFolder: config.dataFolder,
        dialer: this.security.dialer,
        report: () => this.admin.clusterReport(),
        logger: logger.child('backup'),
      }),
      pubSub: this.pubSub,
      runId: randomBytes(20).toString('hex'),
      sentinel,
      logger,
      newGuard: () => clients.guard(this.security.guardClients(REDIS)),
    });
    this.failover = new ClientFailover({
      config,
      logger: logger.child('failover'),
      sentinel,
      ports: this.redisPorts,
      clusterView: () => this.view,
      hasStarted: () => service.isCaughtUp && !this.plane.loader.isReading,
      outage: () => this.logHealth.problem ?? store.shortage?.message,
      cannotForwardTo: (address) => this.plane.cannotForwardTo?.(address) === true,
      setIsolation: (isolation) => (service.isolation = isolation),
      report: (report) => this.control?.tell('reportNode', report),
      disconnectSubscribers: () => this.pubSub.disconnectSubscribers(),
    });
    const { metrics, topology, admin, activity, starts, pubSub, failover } = this;
    this.controlEvents = new ControlEvents({
      config,
      logger,
      metrics,
      listener,
      store,
      service,
      settings,
      topology,
      admin,
      activity,
      starts,
      pubSub,
      failover,
      updateFailover: () => this.updateFailover(),
    });
  }

  /**
   * Resolves when the node is listening and has opened its log, though it may still be looking for its peers. If it
   * cannot start, it releases everything and rejects with a DcacheError: PORT_IN_USE if its ports are taken.
   */
  static async start(
    config: NodeConfig,
    logger: Logger,
    listener: NodeListener,
    invocation: Invocation,
  ): Promise<Node> {
    const zstandard = await sharedZstandard();
    if (zstandard.nativeProblem !== undefined)
      logger.warn(
        { codec: zstandard.name, problem: zstandard.nativeProblem },
        'compression is slower on this node; `dcache doctor` has details',
      );
    const node = new Node(config, logger, listener, invocation, zstandard);
    try {
      node.starting = node.start();
      await node.starting;
    } catch (error) {
      await node.release();
      throw error;
    }
    return node;
  }

  get view(): ClusterView | undefined {
    return this.store.currentView;
  }

  /** The address for Redis clients, or an empty string if the port is closed. */
  get redisAddress(): string {
    return this.redisPorts.addressOf('standalone');
  }

  /** The Sentinel port's address and master name, or undefined if the port is closed. */
  get sentinelPort(): NodeReport['sentinel'] {
    const address = this.redisPorts.addressOf('sentinel');
    return address === '' ? undefined : { address, masterName: this.config.sentinelName };
  }

  /** The client connections, one entry each. */
  private get connected(): readonly Connected[] {
    const linkClients = [...this.pubSub.clientLinks.values()].map((describe) => describe());
    return [...this.clientServer.clients, ...linkClients, ...this.redisPorts.connected];
  }

  /** Whether an exit now would drop values that only a clean shutdown writes to disk. */
  get hasUnwrittenValues(): boolean {
    const persist = this.plane.persistence?.report.persist;
    return !this.hasSaved && (persist === 'stop' || persist === 'everysec');
  }

  /** The reason why the node is not serving, or undefined if it is. */
  get notServing(): string | undefined {
    return this.service.notServing;
  }

  /** The reason why no other node should be stopped now, or undefined if this node is ready. */
  get notReady(): string | undefined {
    return this.logHealth.problem ?? this.store.notReady ?? this.notServing;
  }

  /**
   * Stops the node gracefully. It keeps serving while it hands its primary and leader roles over to others. It then
   * stops accepting requests, completes those already accepted, writes its values and releases everything. Idempotent.
   * @param isClusterStop Whether the other nodes are stopping too, in which case there is no handover and all stay in sync.
   * @param isRestart Whether the node stops because of a restart request.
   */
  stop(isClusterStop = false, isRestart = false): Promise<void> {
    this.stopping ??= this.drainAndRelease(
      isClusterStop || stopsAllMembers(this.view?.members ?? [], this.config.nodeId, isRestart),
    );
    return this.stopping;
  }

  private async start(): Promise<void> {
    const { config } = this;
    // The client port is bound first, because that claims a node id of the default layout.
    await this.clientServer.listen(config.clientListen);
    checkWorkerCount(config.machine ?? { id: config.nodeId, workers: 1, dataFolder: config.dataFolder });
    await this.plane.open(this.service);
    await this.redisPorts.open();
    this.activity.start();
    this.admin.collectStartCommands();
    registerGauges(this.metrics, this.store, () => this.control);
    this.metrics.gauge('expiryPaused', {}, () => Number(this.settings.pausedSinceMs !== undefined));
    if (this.security.daysLeft(0) !== undefined) {
      this.metrics.gauge('certificateDaysLeft', {}, () => this.security.daysLeft(Date.now()) ?? 0);
    }
    if (config.httpListen !== undefined) await this.startHttp(config.httpListen);
    await this.plane.persistence?.read();
    const livenessMemory = newLivenessMemory();
    const beat = livenessWriter(livenessMemory);
    // A thread that fills one segment after another with a large element is busy, but does not hang.
    this.memory.pool.onOpened = beat;
    const { timings, ecc } = config;
    this.stopMeasuring = measureEventLoopDelay(this.metrics.histogram('eventLoopDelay', {}), {
      periodMs: beatMs(Math.min(timings.hangMs, ecc?.timings.leaseMs ?? Infinity)),
      onMeasured: () => {
        beat();
        this.logHealth.check();
        this.updateFailover();
        this.memory.maybeRelease();
      },
    });
    this.control = await startControl({
      config,
      logger: this.logger,
      nodeIdentity: { ...this.nodeIdentity, redisClusterAddress: this.redisPorts.sharedAddressOf('cluster') },
      resumes: this.plane.persistence?.restoredImages.incarnations ?? [],
      sharedMemory: { livenessMemory, lease: this.lease, logActivity: this.logHealth.memory },
      onEvents: (events) => this.controlEvents.onEvents(events),
      onFailure: (error) => this.fail(error),
    });
    this.updateFailover();
    this.memory.limitHeaps();
    await this.plane.persistence?.start();
    this.logger.info(
      { mode: config.mode, client: config.clientListen, control: config.controlListen, data: config.dataFolder },
      'node started',
    );
  }

  /** Does nothing until the control thread runs, because a report would be lost. */
  private updateFailover(): void {
    if (this.control !== undefined) this.failover.update(performance.now());
  }

  private fail(error: unknown): void {
    if (this.stopping !== undefined) {
      const isShutdownError = asDcacheError(error).code === 'SHUTTING_DOWN';
      if (!isShutdownError) this.logger.error(errorFields(error), 'an error occurred while the node was stopping');
      return;
    }
    this.logger.fatal(errorFields(error), 'the node failed');
    // Resources that are still being opened must be released too. A failed start releases its own.
    this.stopping = this.starting.then(
      () => this.release(),
      () => undefined,
    );
    this.stopping.catch((unclean: unknown) => this.logger.error(errorFields(unclean), 'the node did not stop cleanly'));
    this.listener.onFailure(asDcacheError(error));
  }

  private async drainAndRelease(isClusterStop: boolean): Promise<void> {
    const startedAtMs = performance.now();
    const elapsedMs = (): number => Math.round(performance.now() - startedAtMs);
    try {
      if (!isClusterStop) await this.handOver();
      const { requestsInFlight: requests } = this.store;
      this.logger.info({ elapsedMs: elapsedMs(), requests }, 'stopping: completing the requests in flight');
      await Promise.all([this.redisPorts.close(DRAIN_MS), withTimeout(this.store.drain(), DRAIN_MS)]);
    } finally {
      await this.release(true);
    }
    this.logger.info({ elapsedMs: elapsedMs() }, 'stopped');
  }

  private async handOver(): Promise<void> {
    this.logger.info({}, 'stopping: handing over the roles of this node');
    // Leadership goes first, so that the map changes for leaving the groups use a leader that stays.
    await this.handOverLeadership();
    await Promise.all([this.failover.withdraw(), this.store.leave()]);
    // It may have been elected again.
    await this.handOverLeadership();
  }

  /** Transfers leadership, so that the cluster does not first have to detect that its leader is gone. */
  private async handOverLeadership(): Promise<void> {
    if (this.view?.role !== 'leader' || this.view.voters.length === 1) return;
    await this.control?.ref.handOverLeadership();
    const startedAtMs = performance.now();
    while (this.view.role === 'leader' && performance.now() - startedAtMs < HAND_OVER_MS) {
      await new Promise((resolve) => setTimeout(resolve, 10));
    }
  }

  private async release(saves = false): Promise<void> {
    this.plane.stop();
    this.activity.stop();
    this.starts.stop();
    const redis = this.redisPorts.close(500);
    this.pubSub.close();
    await Promise.all([this.httpServer?.close(), this.clientServer.close(500), redis]);
    try {
      if (saves) await this.plane.save?.();
      this.hasSaved = saves;
    } finally {
      await Promise.all([this.plane.close(), this.control?.stop()]);
      // The control thread would otherwise consider this thread hung.
      this.stopMeasuring();
      this.security.close();
    }
  }

  private async startHttp(listen: string): Promise<void> {
    const address = parseAddress(listen);
    assert(address !== undefined, 'addresses of a NodeConfig are valid');
    this.httpServer = await startHttpServer({
      ...address,
      logger: this.logger.child('http'),
      guard: new ConnectionLimit(this.config.connections.http).guard(this.security.guardClients(HTTP)),
      access: this.service.access,
      health: () => healthOf(this.notServing),
      metrics: () => withTimeout(this.commitGauge.refresh(), SCRAPE_WAIT_MS).then(() => expose(this.metrics)),
      readiness: () => healthOf(this.notReady ?? this.listener.machineProblem?.()),
      overview: (sinceMs, authContext) => this.overviews.read(sinceMs, authContext),
      keys: new KeyLookup(this.service),
      hostNames: [this.config.advertiseHost],
      showsKeysToUsersOnly: servesUsersOnly(this.config, listen),
    });
  }
}

function healthOf(problem: string | undefined): Health {
  return problem === undefined ? { ready: true } : { ready: false, reason: problem };
}

async function withTimeout(work: Promise<unknown>, timeoutMs: number): Promise<void> {
  let timer: NodeJS.Timeout | undefined;
  const timeout = new Promise<void>((resolve) => {
    timer = setTimeout(resolve, timeoutMs);
  });
  await Promise.race([work, timeout]);
  clearTimeout(timer);
}
