/**
 * Plays the leader that maintains the map. It produces the maps, which each node applies at its own pace, and plans the
 * next change from the nodes' liveness and reports, as a cluster's planner does. There are no leases, so a failed
 * member is removed immediately.
 */
import { assert } from '../../../../src/base/assert.js';
import { applyMapCommand } from '../../../../src/core/cluster/map/apply-map-command.js';
import {
  EMPTY_MAP,
  sameMember,
  type ClusterMap,
  type Group,
  type GroupMember,
} from '../../../../src/core/cluster/map/cluster-map.js';
import type { AttributedDeclaration, MapCommand } from '../../../../src/core/cluster/map/map-commands.js';
import type { GroupNodes } from './group-nodes.js';

export class MapLeader {
  readonly counts = { joins: 0, promotions: 0 };
  readonly maps: ClusterMap[] = [EMPTY_MAP];
  private readonly nodes: GroupNodes;

  /** Creates the group from all nodes. */
  constructor(nodes: GroupNodes, k: number, m: number) {
    this.nodes = nodes;
    this.command({
      type: 'create-groups',
      k,
      m,
      groups: [nodes.all.map(({ nodeId }) => nodeId)],
      members: nodes.all.flatMap(({ self }) => self ?? []),
    });
  }

  /** The group according to the newest map. */
  get group(): Group {
    const group = this.map.groups[0];
    if (group === undefined) assert(false, 'there is a group');
    return group;
  }

  /** Makes one change to the map, if any is due. */
  plan(nowMs: number): void {
    if (this.removeDead() || this.admitLearners(nowMs) || this.removeDeadLearners()) return;
    this.promoteComplete(nowMs);
  }

  remove(member: GroupMember): void {
    const { id, epoch } = this.group;
    this.command({ type: 'remove', group: id, epoch, member });
  }

  /** Restarts the learners, as a new Raft leader without any state does. */
  renew(): void {
    const { id, epoch } = this.group;
    this.command({ type: 'renew', group: id, epoch });
  }

  private get map(): ClusterMap {
    return this.maps.at(-1) ?? EMPTY_MAP;
  }

  private command(command: MapCommand): void {
    const next = applyMapCommand(this.map, command, this.maps.length);
    if (next !== this.map) this.maps.push(next);
  }

  private removeDead(): boolean {
    const dead = this.group.inSync.find((member) => this.nodes.findLive(member) === undefined);
    if (dead !== undefined) this.remove(dead);
    return dead !== undefined;
  }

  /** Makes every running non-member a learner, and restarts a failed attempt. */
  private admitLearners(nowMs: number): boolean {
    const { id, epoch, inSync, joining } = this.group;
    const reports = this.nodes.all.flatMap(({ replica }) => replica?.report(nowMs) ?? []);
    const brokenJoins = new Set(reports.flatMap((report) => report.brokenJoins.map(({ joinIndex }) => joinIndex)));
    for (const { self } of this.nodes.all) {
      if (self === undefined || inSync.some(({ nodeId }) => nodeId === self.nodeId)) continue;
      const attempt = joining.find((member) => sameMember(member, self));
      if (attempt !== undefined && !brokenJoins.has(attempt.joinIndex)) continue;
      const earlier = joining.find(({ nodeId }) => nodeId === self.nodeId);
      this.counts.joins++;
      this.command({ type: 'join', group: id, epoch, member: self, replaces: earlier?.joinIndex ?? 0 });
      return true;
    }
    return false;
  }

  private removeDeadLearners(): boolean {
    const { id, joining } = this.group;
    const dead = joining.find((member) => this.nodes.findLive(member) === undefined);
    if (dead === undefined) return false;
    this.command({ type: 'stop-joining', group: id, member: dead, joinIndex: dead.joinIndex });
    return true;
  }

  /** Promotes the first learner that all responsible primaries have declared complete. */
  private promoteComplete(nowMs: number): void {
    const { id, epoch, joining } = this.group;
    const declarations: AttributedDeclaration[] = this.nodes.all.flatMap(({ self, replica }) =>
      self === undefined ? [] : (replica?.report(nowMs).declarations ?? []).map((d) => ({ ...d, by: self })),
    );
    for (const { nodeId, incarnation, joinIndex } of joining) {
      const before = this.map;
      const member = { nodeId, incarnation };
      const matching = declarations.filter((d) => sameMember(d.learner, member) && d.joinIndex === joinIndex);
      this.command({ type: 'promote', group: id, epoch, member, joinIndex, declarations: matching });
      if (this.map === before) continue;
      this.counts.promotions++;
      return;
    }
  }
}
