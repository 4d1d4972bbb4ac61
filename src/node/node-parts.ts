/** Creates the components of a node's main thread and connects them. node.ts starts and stops them. */
import { randomBytes } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import type { ControlActor } from '../actors/control/control-actor.js';
import { markForTransfer } from '../actors/control/control-options.js';
import { newLeaseMemory } from '../actors/control/ecc/lease-memory.js';
import type { ControlEvent } from '../actors/control/events.js';
import type { DataPlane } from '../actors/data/data-plane.js';
import { FieldSweeper } from '../actors/data/field-sweeper.js';
import { WorkingMemory } from '../service/working-memory.js';
import { RpcServer } from '../actors/rpc-server.js';
import type { ThreadActor } from '../actors/runtime/thread-actor.js';
import { featuresOf } from '../base/features.js';
import type { Logger } from '../base/log.js';
import { whileTrue } from '../base/scheduling/polling.js';
import { eventLoopScheduler } from '../base/scheduling/scheduler.js';
import { restartGraceMs } from '../core/cluster/map/cluster-map.js';
import { failureTimeoutTicks } from '../core/cluster/discovery/discovery.js';
import type { NodeIdentity } from '../core/cluster/membership/node-identity.js';
import { KeyWatch } from '../core/store/watch/key-watch.js';
import { ClientServer } from '../net/grpc/client-server.js';
import { PubSub } from '../net/protocols/pubsub/pubsub.js';
import { ConnectionLimit } from '../net/security/connection-limits.js';
import { PasswordLogins } from '../net/security/logins.js';
import { type PortProtocol, createSecurity, type Security } from '../net/security/node-security.js';
import { type PortGuard, withSocketOptions } from '../net/security/port-guard.js';
import { DirectoryLock } from '../platform/disk/directory-lock.js';
import { MetricsRecorder } from '../platform/metrics/recorder.js';
import { setKeepalive } from '../platform/system/tcp-keepalive.js';
import { Sentinel } from '../redis/sentinel/sentinel.js';
import { NodeScripts } from '../redis/server/node-scripts.js';
import { Access } from '../service/access.js';
import { countFlush } from '../service/dictionary-retirement.js';
import type { Connected } from '../service/reports/activity/connected-clients.js';
import { TopologyUpdates, topologyOf } from '../service/topology.js';
import { NodeBackups } from './backup/node-backups.js';
import { NodeAdmin } from './cluster-admin.js';
import type { NodeConfig } from './config/config.js';
import { NodeSettings } from './config/node-settings.js';
import { SettingLeases } from './config/setting-leases.js';
import { ControlEvents, type ControlEventsDeps } from './control-events.js';
import { DiskSurvey } from './disk-survey.js';
import { EccPlane } from './ecc-plane.js';
import { withAuthRule } from './exposure.js';
import { limitMarkerPath } from './memory/limit-marker.js';
import { openProcessMemory, type ProcessMemory } from './memory/process-memory.js';
import { observeRetained } from './memory/retained-items.js';
import { ActivityWatch } from './monitoring/activity-watch.js';
import { FileWatch } from './monitoring/file-watch.js';
import { CommitGauge } from './monitoring/gauges.js';
import { KnownHealth } from './monitoring/known-health.js';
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
import { RedisPorts } from './redis/redis-ports.js';
import { workerCountPath } from './workers/worker-count.js';
import { importJson } from '../redis/rdb/dump-json.js';
import { Containment } from '../service/containment/containment.js';
import { InternalErrors } from '../service/containment/internal-errors.js';

/** The reply to a client that speaks plaintext to a TLS port. */
const REDIS: PortProtocol = {
  protocols: [],
  refusal: '-ERR this port requires TLS: connect with rediss:// or --tls\r\n',
};

export interface NodePartsOptions extends Pick<NodePlaneDeps, 'config' | 'logger' | 'zstandard'> {
  readonly listener: NodeListener;
  readonly invocation: Invocation;
}

export class NodeParts implements ControlEventsDeps {
  readonly config: NodeConfig;
  readonly logger: Logger;
  readonly listener: NodeListener;
  readonly metrics = new MetricsRecorder();
  readonly containment: Containment;
  readonly commitGauge: CommitGauge;
  readonly memory: ProcessMemory;
  readonly plane: NodePlane;
  readonly dataPlane: DataPlane;
  readonly lease = newLeaseMemory();
  readonly logHealth: LogHealth;
  readonly files: FileWatch;
  readonly health: KnownHealth;
  readonly nodeIdentity: NodeIdentity;
  readonly security: Security;
  readonly topology: TopologyUpdates;
  readonly rpcServer: RpcServer;
  readonly activity: ActivityWatch;
  readonly overviews: Overviews;
  readonly settings: NodeSettings;
  readonly leases: SettingLeases;
  readonly admin: NodeAdmin;
  readonly starts: StartCommands;
  /** Undefined in raft mode. */
  readonly disks: DiskSurvey | undefined;
  readonly pubSub: PubSub;
  readonly clientServer: ClientServer;
  readonly scripts: NodeScripts;
  readonly redisPorts: RedisPorts;
  readonly failover: ClientFailover;
  readonly controlEvents: ControlEvents;
  /** Set once the control thread runs. */
  control: ThreadActor<ControlActor, ControlEvent> | undefined;

  constructor(
    { config, logger, listener, invocation, zstandard }: NodePartsOptions,
    onFailure: (error: unknown) => void,
  ) {
    this.config = config;
    this.logger = logger;
    this.listener = listener;
    this.nodeIdentity = newNodeIdentity(config);
    const errorLogger = logger.child('containment');
    this.containment = new Containment({
      nodeId: config.nodeId,
      errors: new InternalErrors({ logger: errorLogger, metrics: this.metrics, wallMs: Date.now }),
      scheduler: eventLoopScheduler,
      logger: errorLogger,
      wallMs: Date.now,
      commit: (plan) => this.admin.registry.commit(() => plan(this.admin.registry.entries)),
    });
    this.logHealth = new LogHealth(config, logger, () => {
      // Clients that take this node for the leader or a primary would otherwise wait for it. A lone node has no others to send them to.
      this.dataPlane.setOutOfService(this.dataPlane.currentView?.size === 1 ? undefined : this.logHealth.problem);
    });
    this.security = createSecurity(config.security, {
      logger: logger.child('security'),
      onRefused: (reason) => this.metrics.counter('refusedConnections', { reason }).add(),
    });
    this.memory = openProcessMemory(logger.child('memory'));
    const watch = new KeyWatch();
    this.scripts = new NodeScripts(logger.child('scripts'), watch);
    this.scripts.engine.clusterId = () => this.topology.current.clusterId;
    this.scripts.engine.features = () => featuresOf(this.rpcServer.appliedVersion);
    this.scripts.engine.isExpiryPaused = () => this.settings.pausedSinceMs !== undefined;
    const settings = new NodeSettings(
      config,
      (plan) => this.admin.proposeSettings(plan),
      () => this.plane.store.map,
    );
    this.settings = settings;
    const workingMemory = new WorkingMemory({
      scheduler: eventLoopScheduler,
      metrics: this.metrics,
      logger: logger.child('memory'),
      buffers: this.memory.buffers,
      onReleased: (bytes) => this.memory.onGarbage(bytes),
    });
    const lock = new DirectoryLock(config.dataFolder);
    const deps: NodePlaneDeps = {
      lockDirectory: () => lock.acquire(),
      settings,
      config,
      logger,
      metrics: this.metrics,
      containment: this.containment,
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
      isIsolated: () => this.rpcServer.isolation !== undefined,
      print: (line) => listener.onProgress?.(line),
      onFailure,
    };
    this.plane = config.ecc === undefined ? new RaftPlane(deps) : new EccPlane(deps, config.ecc);
    const { nodeIdentity } = this;
    const dataPlane = this.plane.store;
    this.dataPlane = dataPlane;
    const sweeper = new FieldSweeper({
      plane: dataPlane,
      scheduler: eventLoopScheduler,
      logger: logger.child('expiry'),
    });
    watch.onSweepDue = (key) => {
      // In raft mode every replica runs active expiry.
      if (config.ecc !== undefined || this.dataPlane.currentView?.role === 'leader') sweeper.onDue(key);
    };
    const isDown = (clientAddress: string): boolean => this.failover.isDown(clientAddress);
    this.health = new KnownHealth(nodeIdentity, this.metrics, () => {
      this.topology.maybePublish();
      this.activity.events.onExcluded(this.health.exclusions, Date.now());
    });
    this.topology = new TopologyUpdates(() => topologyOf(config.mode, dataPlane, this.health.excluded));
    const peerScripts = new PeerScripts(nodeIdentity.clientAddress, this.topology, this.security.dialer, isDown);
    this.scripts.findRemote = peerScripts.find;
    this.scripts.killRemote = peerScripts.kill;
    const logins = new PasswordLogins({
      logger: logger.child('logins'),
      nowMs: () => performance.now(),
      pause: (ms) => (ms <= 0 ? Promise.resolve() : pause(ms, undefined, { ref: false })),
      onFailed: () => this.metrics.counter('failedLogins', {}).add(),
    });
    this.rpcServer = new RpcServer(dataPlane, this.topology, this.metrics, new Access(logins, false), workingMemory);
    const { rpcServer } = this;
    rpcServer.errors = this.scripts.engine.errors = this.containment.errors;
    rpcServer.normalizeDocument = importJson;
    rpcServer.throttle = (request, caller) => this.pubSub.window.throttle(request, caller);
    this.activity = new ActivityWatch(
      config.nodeId,
      rpcServer.activity,
      this.metrics,
      dataPlane,
      () => this.connected,
      logger,
    );
    watch.onRemoved = (reason, record) => this.activity.onRemoved(reason, record, config.ecc === undefined);
    const { control } = deps;
    this.commitGauge = new CommitGauge(this.metrics, dataPlane, control, logger);
    this.starts = new StartCommands(config.dataFolder, logger.child('known-starts'));
    settings.subscribe(() => {
      rpcServer.activity.slowRequests.thresholdMs = settings.slowMs;
      logger.info(settings.overrides, "the cluster's settings changed; they override this node's flags");
    });
    const { machine } = config;
    this.files = new FileWatch({
      nodeId: config.nodeId,
      logger: logger.child('files'),
      lock,
      onFailure,
      checkLog: () => control()?.checkFiles(),
      persistence: this.plane.persistence,
      // The first worker has the id of its machine.
      markers: [
        limitMarkerPath(config.dataFolder),
        ...(machine?.id === config.nodeId ? [workerCountPath(machine.dataFolder)] : []),
      ],
    });
    this.metrics.gauge('lostFiles', {}, () => this.files.problems.length);
    this.admin = new NodeAdmin({
      files: this.files,
      containment: this.containment,
      metrics: this.metrics,
      isDown,
      health: this.health,
      settings,
      service: rpcServer,
      lockedPorts: () => this.redisPorts.locked,
      config,
      plane: dataPlane,
      activity: this.activity,
      nodeIdentity,
      dialer: this.security.dialer,
      control,
      redisAddress: () => this.redisPorts.addressOf('standalone'),
      sentinel: () => this.redisPorts.sentinelPort,
      scripts: this.scripts,
      startCommand: invocation.startCommand,
      starts: this.starts,
      restart: listener.onRestartAsked,
      stop: listener.onStopAsked,
      persistence: this.plane.persistence,
    });
    const { persistence } = this.plane;
    this.disks =
      persistence &&
      new DiskSurvey({
        registry: this.admin.registry,
        logger: logger.child('values'),
        view: () => dataPlane.currentView,
        reportOf: (member) => this.admin.reportOf(member),
        disk: () => persistence.disk,
        onSharers: (count) => (persistence.folder.guard.sharers = count),
      });
    rpcServer.retireDictionaries = async () => {
      const mayHaveAny = settings.compression.isOn || dataPlane.compression.compressor.known.length > 0;
      if (mayHaveAny) await countFlush(this.admin.registry);
    };
    this.overviews = new Overviews(this.admin, invocation.connectionArguments, (nodeId) => {
      const replaceAfterMs = config.ecc?.replaceAfterMs ?? 0;
      return replaceAfterMs === 0 ? 0 : replaceAfterMs + restartGraceMs(this.dataPlane.ecc?.map ?? {}, nodeId);
    });
    const linkPeer = config.ecc === undefined ? undefined : nodeIdentity;
    this.pubSub = new PubSub({
      topology: this.topology,
      ownAddress: nodeIdentity.clientAddress,
      dialer: this.security.dialer,
      logger: logger.child('pubsub'),
      onInternalError: rpcServer.errors.onRequestError,
      watch,
      setKeyEvents: (letters, forwardToLeader) => this.admin.setKeyEvents(letters, forwardToLeader),
    });
    this.scripts.engine.subscribers = this.pubSub;
    const onRefused = (): void => this.metrics.counter('refusedConnections', { reason: 'limit' }).add();
    const clients = new ConnectionLimit(config.connections.clients, config.connections.peers, onRefused);
    const guardClients = (port: Parameters<typeof this.security.guardClients>[0]): PortGuard =>
      withSocketOptions(clients.guard(this.security.guardClients(port)), (socket) =>
        setKeepalive(socket, settings.keepaliveSeconds),
      );
    this.clientServer = new ClientServer(
      rpcServer,
      this.admin,
      logger.child('client-port'),
      linkPeer,
      withAuthRule(config, config.clientListen, guardClients({ protocols: ['h2'], refusal: '' })),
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
      service: rpcServer,
      scripts: this.scripts,
      registry: this.admin.registry,
      backups: new NodeBackups({
        totals: rpcServer.activity.totals,
        keptBytes: () => persistence?.unclaimedBytes ?? 0,
        dataFolder: config.dataFolder,
        dialer: this.security.dialer,
        report: () => this.admin.clusterReport(),
        logger: logger.child('backup'),
      }),
      pubSub: this.pubSub,
      runId: randomBytes(20).toString('hex'),
      sentinel,
      logger,
      newGuard: () => guardClients(REDIS),
    });
    this.failover = new ClientFailover({
      config,
      logger: logger.child('failover'),
      sentinel,
      ports: this.redisPorts,
      clusterView: () => this.dataPlane.currentView,
      hasStarted: () => rpcServer.isCaughtUp && !this.plane.loader.isReading,
      outage: () => this.logHealth.problem ?? dataPlane.shortage?.message,
      exclusion: () => this.health.exclusion,
      cannotForwardTo: (address) => this.plane.cannotForwardTo?.(address) === true,
      setIsolation: (isolation) => (rpcServer.isolation = isolation),
      report: (report) => this.control?.tell('reportNode', report),
      disconnectSubscribers: () => this.pubSub.disconnectSubscribers(),
    });
    this.leases = new SettingLeases(this.admin.registry, logger);
    this.admin.registry.untilWritesEnd = async () => {
      await this.redisPorts.untilWritesEnd();
      await whileTrue(dataPlane.watchWrites());
    };
    this.controlEvents = new ControlEvents(this);
    observeRetained(this, watch, this.admin.registry);
  }

  /** The client connections, one entry each. */
  private get connected(): readonly Connected[] {
    const linkClients = [...this.pubSub.clientLinks.values()].map((describe) => describe());
    return [...this.clientServer.clients, ...linkClients, ...this.redisPorts.connected];
  }

  /** Does nothing until the control thread runs, because a report would be lost. */
  updateFailover(): void {
    this.health.maybeExpire(performance.now());
    if (this.control !== undefined) this.failover.update(performance.now());
  }
}
