/**
 * Starts and stops the components of a node (node-parts.ts) in order. The main thread runs the client port, the
 * data plane (raft or ecc) and the HTTP port. The control thread runs Raft, its log and the control port.
 */
import { inspect } from 'node:util';
import { beatMs } from '../actors/control/main-watchdog.js';
import { parseAddress } from '../base/address.js';
import { assert } from '../base/assert.js';
import { asDcacheError, isInternalError, reasonOf } from '../base/errors.js';
import { errorFields, type Logger } from '../base/log.js';
import { sharedLiveness, TIMER } from '../base/progress.js';
import { eventLoopScheduler } from '../base/scheduling/scheduler.js';
import { detach } from '../base/scheduling/detach.js';
import { stopsAllMembers } from '../core/cluster/membership/machines.js';
import type { ClusterView } from '../core/cluster/view.js';
import { type Health, type HttpServer, startHttpServer } from '../net/http/http-server.js';
import { ConnectionLimit } from '../net/security/connection-limits.js';
import type { PortProtocol } from '../net/security/node-security.js';
import { measureEventLoopDelay } from '../platform/metrics/event-loop-delay.js';
import { expose } from '../platform/metrics/exposition.js';
import { cpuTimeMs } from '../platform/system/cpu-time.js';
import { installKernels } from '../platform/system/kernels.js';
import { sharedZstandard } from '../platform/system/zstandard.js';
import { KeyLookup } from '../service/key-lookup.js';
import type { NodeReport } from '../service/reports/cluster-report.js';
import { isProgrammingError } from '../service/containment/internal-errors.js';
import type { NodeConfig } from './config/config.js';
import { checkNodePorts, withAuthRule } from './exposure.js';
import { registerContainmentGauges, registerGauges } from './monitoring/gauges.js';
import type { Invocation } from './monitoring/start-line.js';
import { VitalsMeter } from './monitoring/vitals-meter.js';
import type { NodeListener } from './node-listener.js';
import { NodeParts, type NodePartsOptions } from './node-parts.js';
import { startControl } from './start-control.js';
import { checkWorkerCount } from './workers/worker-count.js';

/** How long a stopping node keeps serving the requests that it has accepted. */
const DRAIN_MS = 5_000;
/** How long a stopping leader waits for a successor. */
const HAND_OVER_MS = 1_500;
/** How long a metrics scrape waits for the control thread. */
const SCRAPE_WAIT_MS = 250;
/** The reply to a client that speaks plaintext to a TLS port. */
const HTTP: PortProtocol = {
  protocols: ['http/1.1'],
  refusal:
    'HTTP/1.1 400 Bad Request\r\nConnection: close\r\nContent-Length: 38\r\n\r\nThis port requires TLS: use ' +
    'https://.\n',
};

export class Node {
  readonly config: NodeConfig;
  private readonly logger: Logger;
  private readonly parts: NodeParts;
  private httpServer: HttpServer | undefined;
  private stopMeasuring: () => void = () => undefined;
  private starting = Promise.resolve();
  private stopping: Promise<void> | undefined;
  private hasSaved = false;

  private constructor(options: NodePartsOptions) {
    this.config = options.config;
    this.logger = options.logger;
    this.parts = new NodeParts(options, (error) => this.fail(error));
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
    checkNodePorts(config);
    installKernels();
    const zstandard = sharedZstandard();
    const node = new Node({ config, logger, listener, invocation, zstandard });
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
    return this.parts.dataPlane.currentView;
  }

  /** The address for Redis clients, or an empty string if the port is closed. */
  get redisAddress(): string {
    return this.parts.redisPorts.addressOf('standalone');
  }

  /** The Sentinel port's address and master name, or undefined if the port is closed. */
  get sentinelPort(): NodeReport['sentinel'] {
    return this.parts.redisPorts.sentinelPort;
  }

  /** Whether an exit now would drop values that only a clean shutdown writes to disk. */
  get hasUnwrittenValues(): boolean {
    const { persist, unsavedGroups = 0 } = this.parts.plane.persistence?.report ?? {};
    return !this.hasSaved && (persist === 'stop' || unsavedGroups > 0);
  }

  /** The reason why the node is not serving, or undefined if it is. */
  get notServing(): string | undefined {
    return this.parts.rpcServer.notServing;
  }

  /** The reason why no other node should be stopped now, or undefined if this node is ready. */
  get notReady(): string | undefined {
    const { logHealth, health, dataPlane } = this.parts;
    return logHealth.problem ?? health.exclusion ?? dataPlane.notReady ?? this.notServing;
  }

  /** Describes the node to an application's logger, without its keys, secrets and values. */
  toJSON(): { readonly nodeId: string } {
    return { nodeId: this.config.nodeId };
  }

  /** @internal */
  [inspect.custom](): string {
    return `Node ${inspect(this.toJSON())}`;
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
    const { config, parts } = this;
    // The client port is bound first, because that claims a node id of the default layout.
    await parts.clientServer.listen(config.clientListen);
    checkWorkerCount(config.machine ?? { id: config.nodeId, workers: 1, dataFolder: config.dataFolder });
    await parts.plane.open(parts.rpcServer);
    await parts.redisPorts.open();
    parts.activity.start();
    parts.admin.collectStartCommands();
    registerGauges(parts.metrics, parts.dataPlane, () => parts.control);
    registerContainmentGauges(parts.metrics, parts.dataPlane, parts.containment);
    parts.metrics.gauge('expiryPaused', {}, () => Number(parts.settings.pausedSinceMs !== undefined));
    parts.metrics.gauge('loading', {}, () => Number(parts.plane.loader.isReading));
    if (parts.security.daysLeft(0) !== undefined) {
      parts.metrics.gauge('certificateDaysLeft', {}, () => parts.security.daysLeft(Date.now()) ?? 0);
    }
    if (config.httpListen !== undefined) await this.startHttp(config.httpListen);
    await parts.plane.persistence?.read();
    const liveness = sharedLiveness();
    const { timings, ecc } = config;
    const vitals = new VitalsMeter({
      nowMs: () => eventLoopScheduler.nowMs(),
      cpuTimeMs,
      requests: () => parts.rpcServer.activity.allRequests,
      takeFlushMs: () => parts.plane.persistence?.takeFlushMs(),
      report: (measured) => parts.control?.tell('reportVitals', measured),
    });
    this.stopMeasuring = measureEventLoopDelay(parts.metrics.histogram('eventLoopDelay', {}), {
      periodMs: beatMs(Math.min(timings.hangMs, ecc?.timings.leaseMs ?? Infinity)),
      onMeasured: (lagMs) => {
        Atomics.add(liveness, TIMER, 1);
        vitals.onTimer(lagMs);
        parts.activity.onLag(lagMs);
        parts.logHealth.check();
        if (this.stopping === undefined) parts.controlEvents.checkCurrency();
        parts.updateFailover();
        parts.memory.maybeRelease();
      },
    });
    parts.control = await startControl({
      config,
      logger: this.logger,
      nodeIdentity: { ...parts.nodeIdentity, redisClusterAddress: parts.redisPorts.sharedAddressOf('cluster') },
      resumes: parts.plane.persistence?.restoredImages.incarnations ?? [],
      sharedMemory: { liveness, lease: parts.lease, logActivity: parts.logHealth.memory },
      onEvents: (events) => parts.controlEvents.onEvents(events),
      onFailure: (error) => this.fail(error),
    });
    parts.updateFailover();
    parts.memory.limitHeaps();
    await parts.plane.persistence?.start();
    parts.files.start();
    parts.disks?.start();
    this.logger.info(
      { mode: config.mode, client: config.clientListen, control: config.controlListen, data: config.dataFolder },
      'node started',
    );
  }

  /** No code drops a promise (I200), so an error has interrupted its caller. A failure that was meant for that caller harms nobody. */
  onOrphanedRejection(reason: unknown): void {
    if (isProgrammingError(reason)) this.fail(reason);
    else this.logger.warn(errorFields(reason), 'work has failed after an internal error had interrupted its caller');
  }

  /** Ends the node without a handover. After an internal error it first saves what is not suspect. `stop` awaits that. */
  fail(error: unknown): void {
    if (this.stopping !== undefined) {
      const isShutdownError = asDcacheError(error).code === 'SHUTTING_DOWN';
      // It may still serve during its handover, and the next node must not get the request either (I202).
      if (isProgrammingError(error)) this.parts.containment.errors.record(error, 'node');
      else if (!isShutdownError) this.logger.error(errorFields(error), 'an error occurred while the node was stopping');
      return;
    }
    const isBug = isInternalError(error);
    if (isBug) this.parts.containment.errors.record(error, 'node');
    this.logger.fatal(errorFields(error), 'the node failed');
    // Resources that are still being opened must be released too. A failed start releases its own.
    this.stopping = this.starting.then(
      () => this.release(isBug && this.config.ecc !== undefined),
      () => undefined,
    );
    detach(this.stopping, (unclean: unknown) =>
      this.logger.error(errorFields(unclean), 'the node did not stop cleanly'),
    );
    this.parts.listener.onFailure(asDcacheError(error));
  }

  private async drainAndRelease(isClusterStop: boolean): Promise<void> {
    const startedAtMs = performance.now();
    const elapsedMs = (): number => Math.round(performance.now() - startedAtMs);
    try {
      this.parts.dataPlane.onStopping?.();
      if (!isClusterStop) await this.handOver();
      const { requestsInFlight: requests } = this.parts.dataPlane;
      this.logger.info({ elapsedMs: elapsedMs(), requests }, 'stopping: completing the requests in flight');
      await Promise.all([this.parts.redisPorts.close(DRAIN_MS), withTimeout(this.parts.dataPlane.drain(), DRAIN_MS)]);
      await this.parts.files.finishRewriting();
    } finally {
      await this.release(true);
    }
    this.logger.info({ elapsedMs: elapsedMs() }, 'stopped');
  }

  private async handOver(): Promise<void> {
    this.logger.info({}, 'stopping: handing over the roles of this node');
    // Leadership goes first, so that the map changes for leaving the groups use a leader that stays.
    await this.handOverLeadership();
    await Promise.all([this.parts.failover.withdraw(), this.parts.dataPlane.leave()]);
    // It may have been elected again.
    await this.handOverLeadership();
  }

  /** Transfers leadership, so that the cluster does not first have to detect that its leader is gone. */
  private async handOverLeadership(): Promise<void> {
    if (this.view?.role !== 'leader' || this.view.voters.length === 1) return;
    await this.parts.control?.ref.handOverLeadership();
    const startedAtMs = performance.now();
    while (this.view.role === 'leader' && performance.now() - startedAtMs < HAND_OVER_MS) {
      await new Promise((resolve) => setTimeout(resolve, 10));
    }
  }

  private async release(saves = false): Promise<void> {
    const { parts } = this;
    parts.plane.stop();
    parts.containment.stop();
    parts.activity.stop();
    parts.starts.stop();
    parts.disks?.stop();
    parts.files.stop();
    parts.leases.update(false);
    const redis = parts.redisPorts.close(500);
    parts.pubSub.close();
    const { stops } = parts.admin;
    const { isAwaited } = stops;
    if (isAwaited) parts.clientServer.withdraw(500);
    await Promise.all([isAwaited ? undefined : parts.clientServer.close(500), redis]);
    let failure = saves ? undefined : 'the node failed';
    try {
      if (saves) await parts.plane.save?.();
      this.hasSaved = saves;
      if (saves) await parts.files.requireIntact();
    } catch (error) {
      failure = reasonOf(error);
      throw error;
    } finally {
      // Saving can take longer than a liveness probe allows, so the HTTP port stays open until now.
      await Promise.all([this.httpServer?.close(), parts.plane.close(), parts.control?.stop()]);
      // The control thread would otherwise consider this thread hung.
      this.stopMeasuring();
      // The caller of `cluster stop` may start the nodes again as soon as it has its reply.
      await stops.onStopped(failure);
      if (isAwaited) await parts.clientServer.close(500);
      parts.security.close();
    }
  }

  private async startHttp(listen: string): Promise<void> {
    const { parts } = this;
    const address = parseAddress(listen);
    assert(address !== undefined, 'addresses of a NodeConfig are valid');
    const guard = withAuthRule(this.config, listen, parts.security.guardClients(HTTP));
    this.httpServer = await startHttpServer({
      ...address,
      logger: this.logger.child('http'),
      guard: new ConnectionLimit(this.config.connections.http).guard(guard),
      access: parts.rpcServer.access,
      health: () => healthOf(this.notServing ?? parts.health.exclusion),
      metrics: () => withTimeout(parts.commitGauge.refresh(), SCRAPE_WAIT_MS).then(() => expose(parts.metrics)),
      readiness: () => healthOf(this.notReady ?? parts.listener.machineProblem?.()),
      overview: (sinceMs, authContext) => parts.overviews.read(sinceMs, authContext),
      keys: new KeyLookup(parts.rpcServer),
      hostNames: [this.config.advertiseHost],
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
