/**
 * Plans an operator's reshape while this node is leader (cluster/reshape/shape-plan.ts), and hands its first command to
 * the heartbeat monitor. The planner takes all further steps by itself, under any leader.
 */
import { DcacheError } from '../../../base/errors.js';
import { applyMapCommand } from '../../../core/cluster/map/apply-map-command.js';
import type { MapCommand } from '../../../core/cluster/map/map-commands.js';
import { isSilent, type Observations } from '../../../core/cluster/map/observations.js';
import {
  planReshape,
  type ReshapeContext,
  type ReshapePlan,
  type ReshapeRequest,
  throwIfRefused,
} from '../../../core/cluster/reshape/shape-plan.js';
import { reshapeMemory } from '../../../core/replication/memory/reshape-memory.js';
import { STANDARD_LAYOUT } from '../../../core/store/segments/layout.js';
import { AppliedWaiters } from '../raft/applied-waiters.js';
import type { DataLossesDeps } from './data-losses.js';

const MEMORY = reshapeMemory(STANDARD_LAYOUT);

export class ReshapeRequests {
  private readonly deps: DataLossesDeps;
  private readonly waiters: AppliedWaiters;
  private readonly requested = new Set<MapCommand>();

  constructor(deps: DataLossesDeps) {
    this.deps = deps;
    this.waiters = new AppliedWaiters(deps.scheduler);
  }

  /** A requested command that would still change the map. */
  get due(): MapCommand | undefined {
    return [...this.requested].find((command) => this.isDue(command));
  }

  /**
   * Resolves with the plan once its command has been applied, and rejects with its refusal. A dry run resolves at once,
   * with the refusal in the plan. Repeating a request has no further effect.
   */
  async request(request: ReshapeRequest & ReshapeContext): Promise<ReshapePlan> {
    const { map, onRequest } = this.deps;
    const observed = this.observations;
    if (observed.members.some((nodeId) => !observed.nodes.has(nodeId) && !isSilent(observed, nodeId)))
      throw new DcacheError('NO_LEADER', 'the leader has not heard from all nodes yet; try again in a moment');
    const { plan, command } = planReshape(map(), observed, request, MEMORY);
    if (request.dryRun) return plan;
    throwIfRefused(plan);
    if (command === undefined) return plan;
    this.requested.add(command);
    try {
      onRequest();
      await this.waiters.until(() => !this.isDue(command));
    } finally {
      this.requested.delete(command);
    }
    if (map().k !== plan.to.k || map().m !== plan.to.m)
      throw new DcacheError('INVALID_ARGUMENT', 'the shape has changed meanwhile; see `dcache cluster status`');
    return { ...plan, mapIndex: this.observations.mapIndex };
  }

  onApplied(): void {
    this.waiters.onApplied();
  }

  stop(): void {
    this.waiters.onLeadershipLost();
  }

  private get observations(): Observations {
    return this.deps.monitor.observations(this.deps.scheduler.nowMs());
  }

  private isDue(command: MapCommand): boolean {
    const map = this.deps.map();
    return applyMapCommand(map, command, 0) !== map;
  }
}
