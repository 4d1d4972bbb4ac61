/**
 * One incarnation of a simulated process. It wires the objects of the real node (src/node/node.ts) in the same way, on
 * two simulated threads. Commands and events pass between the threads in batches, in order and with a delay. The mode
 * determines how the main thread handles data (sim-mode.ts).
 */
import { NO_COMPRESSION } from '../../src/actors/compression/compressed-writes.js';
import { ControlActor } from '../../src/actors/control/control-actor.js';
import type { ControlRequests } from '../../src/actors/control/control-options.js';
import type { ControlEvent } from '../../src/actors/control/events.js';
import { FieldSweeper } from '../../src/actors/data/field-sweeper.js';
import { WorkingMemory } from '../../src/service/working-memory.js';
import { RpcServer, type KvPlane } from '../../src/actors/rpc-server.js';
import { appliedVersion, featuresOf } from '../../src/base/features.js';
import { toLatin1 } from '../../src/base/bytes.js';
import { asDcacheError } from '../../src/base/errors.js';
import type { Mode } from '../../src/base/ids.js';
import { type Logger, NULL_LOGGER } from '../../src/base/log.js';
import { NULL_METRICS } from '../../src/base/metrics.js';
import type { Prng } from '../../src/base/prng.js';
import type { NodeReport } from '../../src/core/cluster/discovery/directory.js';
import type { Founder, NodeIdentity } from '../../src/core/cluster/membership/node-identity.js';
import type { ClusterView } from '../../src/core/cluster/view.js';
import type { MemoryRules } from '../../src/core/store/reclaim/memory-limiter.js';
import type { KvReply } from '../../src/protocol/replies.js';
import type { KvRequest } from '../../src/protocol/requests.js';
import type { ScriptEngine } from '../../src/core/store/scripts.js';
import { KeyWatch } from '../../src/core/store/watch/key-watch.js';
import { NodeSettings } from '../../src/node/config/node-settings.js';
import { VitalsMeter } from '../../src/node/monitoring/vitals-meter.js';
import { NodeScripts } from '../../src/redis/server/node-scripts.js';
import { Access } from '../../src/service/access.js';
import { TopologyUpdates, topologyOf } from '../../src/service/topology.js';
import { execute } from '../support/callers.js';
import type { WallClock } from './clock.js';
import { CrashedInWrite, type SimDisk } from './disk.js';
import type { FaultCounts } from './fault-counts.js';
import { Hop } from './hop.js';
import type { Invariants } from './invariants.js';
import type { SeenKinds } from './kinds.js';
import { logInThread } from './log-thread.js';
import { SimPeerTransport, type PeerListener, type PeerWorld } from './peer-links.js';
import type { RedisPortParts, SimRedisPort } from './redis/redis-port.js';
import type { RequestListener, RequestWorld } from './requests.js';
import type { Parameters } from './scenario/parameters.js';
import { SIM_LOGINS } from './sim-logins.js';
import type { SimMode, SimPlane } from './sim-mode.js';
import { SimSnapshotFiles } from './snapshot-files.js';
import { MachineClock, SimThread } from './thread.js';
import type { RegistryChange } from '../../src/core/cluster/membership/registry.js';
import type { Containment } from '../../src/service/containment/containment.js';
import { SimContainment } from './sim-containment.js';

/** The time that an exiting process gives its sockets to flush. */
const FLUSH_GRACE_MS = 5;

export interface ProcessWorld extends PeerWorld, RequestWorld {
  /** The identity of its cluster. */
  readonly name: string;
  readonly parameters: Parameters;
  readonly invariants: Invariants;
  readonly faults: FaultCounts;
  readonly logger: Logger;
  readonly mode: SimMode;
  onEvent(host: string, event: ControlEvent): void;
  readonly kinds: SeenKinds;
  onProcess(proc: SimProcess): void;
  /** Proposes the change at the leader, as the node's gRPC call would. */
  changeRegistry(from: SimProcess, change: RegistryChange): Promise<boolean>;
  openRedisPort(proc: SimProcess): SimRedisPort;
  /** Called when the incarnation ends. */
  onEnded(host: string): void;
}

export interface ProcessOptions {
  readonly host: string;
  readonly nodeIdentity: NodeIdentity;
  readonly founders: readonly Founder[];
  /** As with --replace, a node with an empty disk replaces the one that had its name at another address. */
  readonly replaces: boolean;
  readonly disk: SimDisk;
  readonly clock: WallClock;
  /** The rate of both threads' monotonic clocks. */
  readonly clockRate: number;
  readonly prng: Prng;
  readonly memoryRules: MemoryRules;
  /** Called when the disk crashes the process. */
  readonly crash: () => void;
}

const HEARTBEAT_MS = 100;

export class SimProcess implements PeerListener {
  readonly host: string;
  readonly cluster: string;
  readonly disk: SimDisk;
  readonly controlThread: SimThread;
  readonly dataThread: SimThread;
  /** Writes the Raft log in ecc mode. */
  private readonly logThread: SimThread;
  /** Stops with a machine that is paused as a whole. */
  readonly machine: MachineClock;
  readonly control: ControlActor;
  readonly plane: SimPlane;
  readonly containment: Containment;
  readonly transport: SimPeerTransport;
  readonly watch = new KeyWatch();
  /** What the node reports for Sentinel discovery until it begins to stop. */
  readonly nodeReport: NodeReport;
  readonly parts: RedisPortParts;
  private readonly settings: NodeSettings;
  private readonly scripts = new NodeScripts(NULL_LOGGER, this.watch);
  private openedPort: SimRedisPort | undefined;
  private readonly service: RpcServer;
  /** The view of the main thread. */
  view: ClusterView | undefined;
  private readonly world: ProcessWorld;
  private readonly toControl: Hop;
  private readonly toData: Hop;
  private events: ControlEvent[] = [];
  /** The pending reads by ticket. */
  private readonly readFloors = new Map<number, number>();
  /** Grows while the main thread runs. */
  private pulse = 0;
  private readonly newestVersion: number;

  constructor(world: ProcessWorld, options: ProcessOptions) {
    const { host, nodeIdentity, disk, clockRate, prng, clock, memoryRules } = options;
    const { time, parameters } = world;
    const own = { memoryRules, compression: NO_COMPRESSION, cgroup: undefined, ecc: undefined };
    this.settings = new NodeSettings(own, () => Promise.reject(new Error('scenarios propose at the leader')));
    this.host = host;
    this.newestVersion = nodeIdentity.newestVersion;
    this.cluster = world.name;
    this.disk = disk;
    this.world = world;
    const runId = nodeIdentity.incarnation.toString(16).padStart(40, '0');
    const addresses = { redisAddress: `${host}:7501`, sentinelAddress: `${host}:7701` };
    this.nodeReport = { runId, ...addresses, isAccepting: true, usedNames: [] };
    const onDefect = (error: unknown): void => this.onDefect(error);
    this.machine = new MachineClock(time);
    const threadOptions = { machine: this.machine, clockRate, onDefect };
    this.controlThread = new SimThread(time, threadOptions);
    this.dataThread = new SimThread(time, threadOptions);
    this.dataThread.programMs = parameters.programMs ?? 0;
    this.dataThread.iterationMs = parameters.iterationMs ?? this.dataThread.iterationMs;
    this.logThread = new SimThread(time, threadOptions);
    const hop = (from: SimThread, to: SimThread): Hop =>
      new Hop({ time, from, to, maxDelayMs: parameters.maxHopMs, prng: prng.fork() });
    this.toControl = hop(this.dataThread, this.controlThread);
    this.toData = hop(this.controlThread, this.dataThread);
    const { controlThread, logThread } = this;
    const writingThread = nodeIdentity.mode === 'ecc' ? logThread : controlThread;
    disk.mount({ onWritten: (durationMs) => writingThread.block(durationMs), crash: options.crash });
    const log =
      nodeIdentity.mode === 'ecc'
        ? logInThread(disk, logThread, hop(controlThread, logThread), hop(logThread, controlThread))
        : { log: disk };
    this.transport = new SimPeerTransport(world, { host, thread: this.controlThread }, prng.fork(), (message) =>
      world.invariants.onSend(disk, message),
    );
    this.containment = new SimContainment({
      nodeId: nodeIdentity.nodeId,
      thread: this.dataThread,
      clock,
      logger: world.logger.child(`${host} containment`),
      propose: (change) => world.changeRegistry(this, change),
      onDefect,
    });
    const { plane, controlOptions, controlDeps } = world.mode.newPlane({
      host,
      nodeIdentity,
      disk,
      clock,
      thread: this.dataThread,
      prng,
      memoryRules: this.settings.memoryRules,
      minReplicas: () => this.settings.minReplicas,
      watch: this.watch,
      containment: this.containment,
      scripts: this.newScriptEngine(),
      clusterId: () => this.view?.clusterId ?? '',
      submit: (requests, onHandled) => this.submit(requests, onHandled),
      sendToControl: (task) => this.toControl.send(() => task(this.control)),
      onDefect,
    });
    this.plane = plane;
    this.service = this.newService(nodeIdentity.mode);
    const { service, scripts, settings } = this;
    service.errors = this.scripts.engine.errors = this.containment.errors;
    this.parts = { service, scripts, settings, clientAddress: nodeIdentity.clientAddress };
    const sweeper = new FieldSweeper({ plane: service.plane, scheduler: this.dataThread, logger: NULL_LOGGER });
    this.watch.onSweepDue = (key) => {
      if (nodeIdentity.mode === 'ecc' || this.view?.role === 'leader') sweeper.onDue(key);
    };
    this.watch.onRemoved = (reason, record) => {
      if (reason === 'evict') world.mode.onEvicted(host, toLatin1(record.key()));
    };
    this.control = new ControlActor(
      {
        nodeIdentity,
        founders: options.founders,
        replaces: options.replaces,
        timings: parameters.timings,
        flow: parameters.flow,
        snapshots: parameters.snapshots,
        seed: prng.uint32(),
        ...controlOptions,
      },
      {
        ...log,
        transport: this.transport,
        files: new SimSnapshotFiles(disk.folder, this.controlThread, parameters.disk.maxFileStepMs, prng.fork()),
        scheduler: this.controlThread,
        logger: world.logger.child(`${host} control`),
        mainLiveness: () => Int32Array.of(this.pulse, this.dataThread.progress),
        publishLease: () => undefined,
        newClusterId: () => Array.from({ length: 4 }, () => prng.uint32().toString(16).padStart(8, '0')).join(''),
        close: () => Promise.resolve(),
        ...controlDeps,
      },
      { emit: (event) => this.emit(event), fail: onDefect },
    );
    this.transport.serve(this.control);
    this.heartbeat(parameters.detectsSlowNodes === true ? this.newVitalsMeter(parameters.isIdle) : undefined);
    world.onProcess(this);
  }

  get topology(): TopologyUpdates {
    return this.service.topology;
  }

  /** It is opened on its first use, because many runs have none. */
  get redisPort(): SimRedisPort {
    return (this.openedPort ??= this.world.openRedisPort(this));
  }

  private heartbeat(vitals: VitalsMeter | undefined): void {
    this.pulse++;
    const dueMs = this.dataThread.nowMs() + HEARTBEAT_MS;
    this.dataThread.after(HEARTBEAT_MS, () => {
      vitals?.onTimer(this.dataThread.nowMs() - dueMs);
      this.heartbeat(vitals);
    });
  }

  /** Programs take time on the main thread. */
  private newScriptEngine(): ScriptEngine {
    const { dataThread } = this;
    const { engine } = this.scripts;
    engine.clusterId = () => this.view?.clusterId ?? '';
    engine.features = () => featuresOf(appliedVersion(this.view));
    const run = engine.run.bind(engine);
    engine.run = (...all) => {
      if (dataThread.programMs > 0) dataThread.compute(dataThread.programMs);
      return run(...all);
    };
    const changes = engine.changes.bind(engine);
    engine.changes = (...all) => {
      const writes = changes(...all);
      this.world.kinds.onEffects(writes);
      return writes;
    };
    return engine;
  }

  private newVitalsMeter(isIdle = false): VitalsMeter {
    const { dataThread } = this;
    return new VitalsMeter({
      nowMs: () => dataThread.nowMs(),
      cpuTimeMs: () => dataThread.cpuMs,
      requests: () => (isIdle ? 0 : this.pulse),
      takeFlushMs: () => this.plane.checkpoints?.takeFlushMs(),
      report: (vitals) => this.toControl.send(() => this.control.reportVitals(vitals)),
    });
  }

  /** PeerListener: the control port belongs to the control thread. */
  get thread(): SimThread {
    return this.controlThread;
  }

  get handler(): ControlActor {
    return this.control;
  }

  /** The main thread's handler of client requests. */
  get requestListener(): RequestListener {
    const execute = (request: KvRequest, timeoutMs: number, forwarded: boolean): Promise<KvReply> =>
      this.execute(request, timeoutMs, forwarded);
    const { host, cluster, service } = this;
    return { host, cluster, service, thread: this.dataThread, execute };
  }

  get alive(): boolean {
    return this.controlThread.alive;
  }

  start(): void {
    this.controlThread.post(() => this.control.start());
    this.controlThread.post(() => this.control.reportNode(this.nodeReport));
  }

  execute(request: KvRequest, timeoutMs: number, forwarded: boolean): Promise<KvReply> {
    this.world.kinds.onRequest(request, this.host);
    // As the RPC server does.
    const known = request.type === 'get' ? this.plane.tryFastRead?.(request) : undefined;
    return known === undefined ? execute(this.plane, request, timeoutMs, forwarded) : Promise.resolve(known);
  }

  resume(): void {
    this.machine.resume();
    this.controlThread.resume();
    this.dataThread.resume();
  }

  /**
   * Hands over the Raft leadership and then the groups, as a node first does on SIGTERM. Calls `onLeft` once, unless
   * the process exits first.
   */
  leave(onLeft: () => void): void {
    const { dataThread, controlThread } = this;
    dataThread.post(() => {
      this.plane.onStopping?.();
      this.toControl.send(() => this.control.handOverLeadership());
    });
    controlThread.post(() => this.control.reportNode({ ...this.nodeReport, isAccepting: false }));
    dataThread.post(() => void this.plane.leave().then(() => dataThread.soon(onLeft)));
  }

  /**
   * Drains and exits, as a node then does on SIGTERM: it answers the requests in flight and transfers the leadership.
   * Calls `onStopped` once, unless the process exits first.
   */
  stop(maxWaitMs: number, onStopped: () => void): void {
    const { dataThread, controlThread } = this;
    controlThread.post(() => this.control.handOverLeadership());
    dataThread.post(() => {
      const finish = (): void => {
        stopWaiting();
        this.plane.stop();
        // The last replies are sent.
        dataThread.after(FLUSH_GRACE_MS, onStopped);
      };
      const stopWaiting = dataThread.after(maxWaitMs, finish);
      void this.plane.drain().then(() => dataThread.soon(finish));
    });
  }

  /** Stops both threads immediately. */
  kill(): void {
    this.controlThread.terminate();
    this.dataThread.terminate();
    this.logThread.terminate();
    this.disk.unmount();
    this.world.onEnded(this.host);
  }

  /**
   * The service of the Redis port, from which a session also learns the node's cluster. Its timers run on no thread
   * (virtual-globals.ts), so its calls have to enter the main thread.
   */
  private newService(mode: Mode): RpcServer {
    const { dataThread, world } = this;
    const currentView = (): ClusterView | undefined => this.view;
    const plane: KvPlane = {
      ask: (request, timeoutMs, forwarded, caller) => {
        world.kinds.onRequest(request, this.host);
        dataThread.post(() => this.plane.ask(request, timeoutMs, forwarded, caller));
      },
      ...(mode === 'ecc' && {
        tryFastRead: (request) => (dataThread.isFree ? this.plane.tryFastRead?.(request) : undefined),
        whenSettled: (key, then) => dataThread.isFree && this.plane.whenSettled?.(key, then) === true,
      }),
      notServing: undefined,
      shortage: undefined,
      get currentView() {
        return currentView();
      },
    };
    const topology = new TopologyUpdates(() =>
      topologyOf(mode, { currentView: this.view, map: this.plane.map, appliedIndex: 0 }),
    );
    return new RpcServer(
      plane,
      topology,
      NULL_METRICS,
      new Access(SIM_LOGINS, false),
      new WorkingMemory({ scheduler: dataThread }),
    );
  }

  private submit(requests: ControlRequests, onHandled: () => void): void {
    for (const ticket of requests.reads) this.readFloors.set(ticket, this.world.invariants.readFloor);
    this.toControl.send(() => {
      this.control.submit(requests);
      // Events that were emitted meanwhile precede the reply.
      this.sendEvents();
      this.toData.send(onHandled);
    });
  }

  private emit(event: ControlEvent): void {
    if (!this.controlThread.alive) return;
    this.check(event);
    this.events.push(event);
    if (this.events.length === 1) this.controlThread.soon(() => this.sendEvents());
  }

  private sendEvents(): void {
    const { events } = this;
    if (events.length === 0) return;
    this.events = [];
    this.toData.send(() => this.onEvents(events));
  }

  /** On the main thread. */
  private onEvents(events: readonly ControlEvent[]): void {
    for (const event of events) if (event.type === 'view') this.view = event.view;
    this.settings.onRegistry(this.view?.registry?.entries);
    if (this.view !== undefined) this.containment.onView(this.view);
    this.plane.onEvents(events);
    if (events.some(({ type }) => type === 'view' || type === 'map')) this.topology.maybePublish();
    this.service.publishedVersion = this.view?.clusterVersion ?? 0;
    const { enforcesUsers = false } = this.world.parameters.workload;
    for (const event of events)
      if (event.type === 'users') this.service.access.setUsers(enforcesUsers ? event.users : []);
    const keyEvents = this.view?.keyEvents ?? '';
    (keyEvents === '' ? this.openedPort : this.redisPort)?.pubSub.notifications.onSetting(keyEvents);
  }

  private check(event: ControlEvent): void {
    const { invariants } = this.world;
    const raftId = this.disk.identity()?.raftId ?? 0;
    if (event.type === 'view' && event.view.role === 'leader') invariants.onLeader(raftId, event.view.term, this.disk);
    if (event.type === 'view' && event.view.clusterVersion > this.newestVersion)
      invariants.fail('the cluster version rises only once all nodes support it', `${this.host} does not`);
    if (event.type === 'committed') invariants.onCommitted(this.disk, event.entries);
    if (event.type === 'read-ready') {
      invariants.onReadReady(this.host, event.index, this.readFloors.get(event.ticket) ?? 0);
    }
    this.world.onEvent(this.host, event);
  }

  private onDefect(error: unknown): void {
    if (error instanceof CrashedInWrite || !this.controlThread.alive) return;
    this.world.onDefect(this.host, error instanceof Error ? error : asDcacheError(error));
  }
}
