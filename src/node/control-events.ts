/** Distributes the events of the control thread to the components of the main thread, and logs changes of the cluster. */
import { getHeapStatistics } from 'node:v8';
import type { ControlEvent } from '../actors/control/events.js';
import type { DataPlane, EccReport } from '../actors/data/data-plane.js';
import type { RpcServer } from '../actors/rpc-server.js';
import type { Logger } from '../base/log.js';
import type { Counter, Metrics } from '../base/metrics.js';
import type { ClusterHealth } from '../core/cluster/health/node-health.js';
import { groupsWithLoss } from '../core/cluster/loss/losses.js';
import type { ClusterMap } from '../core/cluster/map/cluster-map.js';
import type { Users } from '../core/cluster/users/users.js';
import type { ClusterView } from '../core/cluster/view.js';
import type { PubSub } from '../net/protocols/pubsub/pubsub.js';
import { protectsNodes } from '../net/security/node-security.js';
import { describeShapeChange } from '../service/reports/status/reshape-status.js';
import { ROLLBACK_NOTICE } from '../service/reports/status/sentences.js';
import type { TopologyUpdates } from '../service/topology.js';
import type { NodeAdmin } from './cluster-admin.js';
import type { NodeConfig } from './config/config.js';
import type { NodeSettings } from './config/node-settings.js';
import type { SettingLeases } from './config/setting-leases.js';
import { TimingAdvisor } from './config/timing-advice.js';
import { DerivedMemoryRules } from './memory/memory-limit.js';
import { keepsParityOnDisk } from '../core/cluster/parity-memory.js';
import { SETTINGS } from './config/settings.js';
import { unusableMemoryWarning } from './memory/usable-memory.js';
import type { ActivityWatch } from './monitoring/activity-watch.js';
import type { KnownHealth } from './monitoring/known-health.js';
import type { StartCommands } from './monitoring/start-commands.js';
import type { NodeListener } from './node-listener.js';
import { ReceivedMaps } from './received-maps.js';
import type { ClientFailover } from './redis/client-failover.js';
import type { Containment } from '../service/containment/containment.js';

export interface ControlEventsDeps {
  readonly config: NodeConfig;
  readonly logger: Logger;
  readonly metrics: Metrics;
  readonly containment: Containment;
  readonly listener: NodeListener;
  readonly dataPlane: DataPlane;
  readonly rpcServer: RpcServer;
  readonly settings: NodeSettings;
  readonly leases: SettingLeases;
  readonly topology: TopologyUpdates;
  readonly admin: NodeAdmin;
  readonly activity: ActivityWatch;
  readonly starts: StartCommands;
  readonly pubSub: PubSub;
  readonly health: KnownHealth;
  readonly failover: ClientFailover;
  readonly updateFailover: () => void;
}

function lackOf(isCaughtUp: boolean, ecc: EccReport | undefined): 'log' | 'lease' | undefined {
  if (!isCaughtUp) return 'log';
  return ecc !== undefined && ecc.leaseLeftMs <= 0 ? 'lease' : undefined;
}

export class ControlEvents {
  private readonly deps: ControlEventsDeps;
  private readonly proposals: { readonly accepted: Counter; readonly refused: Counter };
  private readonly timings: TimingAdvisor;
  private readonly maps = new ReceivedMaps();
  /** The cluster view as last logged. A view also changes with addresses, which would only repeat the line. */
  private loggedView = '';
  /** What the node lacked when the listener was last called. */
  private lacked: ReturnType<typeof lackOf>;
  private memoryWarning: string | undefined;
  private publishedMap: ClusterMap | undefined;
  /** The view and the map from which the topology was last derived. */
  private lastPublished: readonly [ClusterView | undefined, ClusterMap | undefined] = [undefined, undefined];

  constructor(deps: ControlEventsDeps) {
    this.deps = deps;
    this.timings = new TimingAdvisor(deps.config.timings, deps.config.ecc?.timings, deps.logger);
    this.proposals = {
      accepted: deps.metrics.counter('raftProposals', { result: 'accepted' }),
      refused: deps.metrics.counter('raftProposals', { result: 'refused' }),
    };
    deps.settings.subscribe(() => this.maybeWarnOfUnusableMemory());
  }

  onEvents(copies: readonly ControlEvent[]): void {
    const events = copies.map((event) => (event.type === 'map' ? { ...event, map: this.maps.take(event.map) } : event));
    for (const event of events) {
      if (event.type !== 'view') continue;
      this.deps.settings.onView(event.view);
      this.deps.rpcServer.access.isImporting = this.deps.settings.isImporting;
      this.maybeShareMemory(event.view);
      this.deps.containment.onView(event.view);
    }
    this.deps.dataPlane.onEvents(events);
    this.maybePublishTopology();
    for (const event of events) {
      if (event.type === 'view') this.onView(event.view);
      else if (event.type === 'obstacle') this.deps.listener.onObstacle(event.message);
      else if (event.type === 'users') this.onUsers(event.users);
      else if (event.type === 'discovery') this.deps.failover.onView(event.view);
      else if (event.type === 'unreachable') this.deps.failover.onUnreachable(event.primaries, performance.now());
      else if (event.type === 'health') this.onHealth(event.health);
      else if (event.type === 'proposed') this.proposals.accepted.add();
      else if (event.type === 'not-proposed') this.proposals.refused.add();
      else if (event.type === 'connection-refused') {
        this.deps.metrics.counter('refusedConnections', { reason: event.reason }).add();
      }
    }
    this.maybePublishMap();
    this.checkCurrency();
    if (events.some(({ type }) => type === 'discovery' || type === 'users' || type === 'view'))
      this.deps.updateFailover();
  }

  /** Tells the listener once a view that may have been outdated is not. Call it periodically: a lease has no event. */
  checkCurrency(): void {
    const { dataPlane, rpcServer } = this.deps;
    if (this.lacked === undefined || dataPlane.currentView === undefined) return;
    if (lackOf(rpcServer.isCaughtUp, dataPlane.ecc) !== this.lacked) this.notifyListener(dataPlane.currentView);
  }

  private notifyListener(view: ClusterView): void {
    const { dataPlane, rpcServer, listener } = this.deps;
    const { ecc } = dataPlane;
    this.lacked = lackOf(rpcServer.isCaughtUp, ecc);
    listener.onView(view, ecc, rpcServer.isCaughtUp);
  }

  /** Nodes that were added on this machine are not among the flags from which the limit was derived. */
  private maybeShareMemory({ members }: ClusterView): void {
    const { config, dataPlane, logger } = this.deps;
    const rules = config.memoryRules;
    if (rules instanceof DerivedMemoryRules && rules.shareWith(members, dataPlane.storeStats.bytes))
      logger.info({ maxBytes: rules.maxBytes }, rules.description);
  }

  private onHealth(health: ClusterHealth): void {
    this.deps.health.onHealth(health, performance.now());
    this.timings.onRound(health.latencies);
    this.deps.dataPlane.setTimingAdvice(this.timings.advice);
  }

  private onUsers(users: Users): void {
    this.deps.rpcServer.access.setUsers(users);
    this.deps.logger.info({ users: users.length }, 'user list loaded');
    if (users.length === 0 || protectsNodes(this.deps.config.security)) return;
    const message = 'users exist, but nodes cannot authenticate each other: forwarded requests are rejected';
    this.deps.logger.error({}, `${message}; restart this node as before, with --cluster-secret-file or certificates`);
  }

  private maybePublishTopology(): void {
    const { currentView, ecc } = this.deps.dataPlane;
    if (currentView === this.lastPublished[0] && ecc?.map === this.lastPublished[1]) return;
    this.lastPublished = [currentView, ecc?.map];
    this.deps.topology.maybePublish();
  }

  private onView(view: ClusterView): void {
    const { role, term, leader, up, size } = view;
    const summary = [role, term, leader, up, size].join(' ');
    if (summary !== this.loggedView) this.deps.logger.info({ role, term, leader, up, size }, 'cluster view changed');
    this.loggedView = summary;
    this.deps.starts.onView(view);
    this.deps.admin.registry.onApplied(view.registry);
    this.deps.leases.update(role === 'leader');
    this.deps.rpcServer.publishedVersion = view.clusterVersion;
    this.deps.pubSub.notifications.onSetting(view.keyEvents ?? '');
    this.deps.activity.events.onView(view, Date.now());
    this.notifyListener(view);
  }

  private maybePublishMap(): void {
    const { currentView, ecc } = this.deps.dataPlane;
    if (ecc === undefined || ecc.map === this.publishedMap || currentView === undefined) return;
    const self = { nodeId: this.deps.config.nodeId, incarnation: ecc.incarnation };
    const empty = groupsWithLoss('began-empty', this.publishedMap, ecc.map, self).join(' ');
    const lost = groupsWithLoss('declared', this.publishedMap, ecc.map, self).join(' ');
    const undone = groupsWithLoss('undone', this.publishedMap, ecc.map, self).join(' ');
    if (undone !== '') this.deps.logger.warn({ groups: undone }, ROLLBACK_NOTICE);
    if (lost !== '') {
      this.deps.logger.warn(
        { groups: lost },
        'a data loss was declared: the cluster continues with the data of the surviving nodes',
      );
    }
    if (empty !== '') {
      this.deps.logger.warn(
        { groups: empty },
        'all nodes of these groups have restarted without their data: each starts empty',
      );
    }
    this.logShape(this.publishedMap, ecc.map);
    this.publishedMap = ecc.map;
    this.deps.activity.events.onMap(ecc.map, Date.now());
    const epochs = ecc.map.groups.map(({ epoch }) => epoch).join(' ');
    this.deps.logger.info({ mapIndex: ecc.mapIndex, epochs }, 'cluster map changed');
    this.maybeWarnOfUnusableMemory();
    this.notifyListener(currentView);
  }

  private logShape(before: ClusterMap | undefined, map: ClusterMap): void {
    const { config, logger } = this.deps;
    const change = before && describeShapeChange(before, map);
    if (change !== undefined) logger.info({ k: map.k, m: map.m }, change);
    const isFirst = (before?.groups.length ?? 0) === 0 && map.groups.length > 0;
    if (!isFirst || config.ecc?.isCodeDefault !== false || (config.ecc.k === map.k && config.ecc.m === map.m)) return;
    logger.info(
      { k: map.k, m: map.m },
      `the cluster uses RS(${map.k},${map.m}); --k and --m apply only to a new cluster, and \`dcache cluster reshape\` changes the code`,
    );
  }

  private maybeWarnOfUnusableMemory(): void {
    if (this.publishedMap === undefined) return;
    const { config, settings, dataPlane, logger } = this.deps;
    const { maxBytes } = settings.memoryRules;
    const heapLimitBytes = getHeapStatistics().heap_size_limit;
    const isParityOnDisk = keepsParityOnDisk(
      dataPlane.currentView?.persist ?? config.ecc?.persist ?? SETTINGS.persist.default,
    );
    const node = {
      nodeId: config.nodeId,
      maxBytes,
      workers: config.machine?.workers ?? 1,
      heapLimitBytes,
      isParityOnDisk,
    };
    const warning = unusableMemoryWarning(node, this.publishedMap);
    if (warning !== undefined && warning !== this.memoryWarning) logger.warn({ maxBytes }, warning);
    this.memoryWarning = warning;
  }
}
