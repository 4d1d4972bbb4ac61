/**
 * Publishes the ClusterView to the main thread whenever it changes. Callers invoke `publish` when something may have
 * changed, and the view's inputs are read at that point.
 */
import { kOf } from '../../core/cluster/map/cluster-map.js';
import { isAdditionalWorker } from '../../core/cluster/membership/machines.js';
import type { Founder, NodeIdentity } from '../../core/cluster/membership/node-identity.js';
import { type ClusterView, majorityOf, type NodeRole, sameView } from '../../core/cluster/view.js';
import type { SoftState } from '../../core/raft/ready.js';
import type { NodeStatus } from '../../core/raft/status.js';
import type { ConfState } from '../../core/raft/types.js';
import type { ClusterState } from './cluster-state.js';
import type { EccOptions } from './control-options.js';
import type { ClusterIdentity } from './membership/cluster-identity.js';
import type { Founding } from './membership/founding.js';
import type { MemberTable } from './membership/member-table.js';
import type { PeerReports } from './participant.js';

/** The soft state of a node that is not enrolled yet. */
const NO_ROLE: SoftState = { leader: 0, role: 'follower' };

export interface ViewPublisherDeps {
  readonly identity: ClusterIdentity;
  readonly state: ClusterState;
  readonly founders: readonly Founder[];
  readonly ecc: EccOptions | undefined;
  /** Returns the connected peers, by raft id. */
  readonly connected: () => ReadonlyMap<number, string>;
  readonly emit: (view: ClusterView) => void;
}

export class ViewPublisher {
  private readonly deps: ViewPublisherDeps;
  private published: ClusterView | undefined;

  constructor(deps: ViewPublisherDeps) {
    this.deps = deps;
  }

  /**
   * @param status The current status, so that role and term are consistent. Undefined until the node is enrolled.
   * @param peerReports Undefined until the node is enrolled.
   * @param founding Set while the node is founding or joining a cluster.
   */
  publish(status: NodeStatus | undefined, peerReports: PeerReports | undefined, founding: Founding | undefined): void {
    const { identity, state, founders, ecc } = this.deps;
    const view = buildView({
      nodeIdentity: identity.nodeIdentity(),
      softState: status?.softState ?? NO_ROLE,
      term: status?.hardState.term ?? 0,
      confState: state.confState,
      members: state.members,
      founders,
      connected: this.deps.connected(),
      peerReports,
      founding,
      ecc: ecc && { k: Math.max(0, ...state.map.current.groups.map(kOf)) || ecc.k },
    });
    if (this.published !== undefined && sameView(view, this.published)) return;
    this.published = view;
    this.deps.emit(view);
  }
}

interface ViewDeps {
  readonly nodeIdentity: NodeIdentity;
  readonly softState: SoftState;
  readonly term: number;
  readonly confState: ConfState;
  readonly members: MemberTable;
  readonly founders: readonly Founder[];
  readonly connected: ReadonlyMap<number, string>;
  /** Undefined until the node has enrolled in a cluster. */
  readonly peerReports: PeerReports | undefined;
  /** Set until the node has enrolled in a cluster. */
  readonly founding: Founding | undefined;
  /** Set only in ecc mode: the largest k of any group or, until there are groups, that of the node's flags. */
  readonly ecc: Pick<EccOptions, 'k'> | undefined;
}

/** Assembles the control actor's state into the ClusterView for the main thread. */
export function buildView(deps: ViewDeps): ClusterView {
  const { nodeIdentity, softState, confState, members, founding } = deps;
  const common = {
    nodeId: nodeIdentity.nodeId,
    raftId: nodeIdentity.raftId,
    clusterId: members.clusterId,
    role: roleOf(deps),
    term: deps.term,
    leader: softState.leader,
    members: members.list,
    voters: confState.voters,
    clusterVersion: members.version,
    foundingVersion: members.foundingVersion,
    keyEvents: members.keyEvents,
    registry: members.registry,
    persist: members.persist,
    ...(deps.peerReports ?? { heldBackBy: [], redisClusterAddresses: [] }),
  };
  if (founding !== undefined) {
    const names = deps.founders.map((founder) => founder.nodeId);
    const missing = names.filter((name) => !founding.present.includes(name));
    return {
      ...common,
      size: names.length,
      needed: neededOf(names.length, deps.ecc),
      up: names.length - missing.length,
      missing,
    };
  }
  return { ...common, ...worstAvailability(deps) };
}

type Availability = Pick<ClusterView, 'size' | 'needed' | 'up' | 'missing'>;

/**
 * A majority of the voters must be up, and in ecc mode also k of all nodes. Returns the requirement that tolerates
 * fewer further failures, or the one on all nodes in a tie.
 */
function worstAvailability(deps: ViewDeps): Availability {
  const { confState, ecc } = deps;
  const votes = availabilityOf(confState.voters, majorityOf(confState.voters.length), deps);
  if (ecc === undefined) return votes;
  const nodes = availabilityOf([...confState.voters, ...confState.learners], ecc.k, deps);
  return nodes.up - nodes.needed <= votes.up - votes.needed ? nodes : { ...votes, missing: nodes.missing };
}

/** @param raftIds A node that has lost its disk may appear under two ids, one of which is up. */
function availabilityOf(raftIds: readonly number[], needed: number, deps: ViewDeps): Availability {
  const { nodeIdentity, connected, members, founders } = deps;
  const nameOf = (raftId: number): string => members.byRaftId(raftId)?.nodeId ?? founderName(founders, raftId);
  const isUp = (raftId: number): boolean => raftId === nodeIdentity.raftId || connected.has(raftId);
  const names = new Set(raftIds.map(nameOf));
  const present = new Set(raftIds.filter(isUp).map(nameOf));
  return { size: names.size, needed, up: present.size, missing: [...names].filter((name) => !present.has(name)) };
}

/** Returns the number of nodes needed: a majority to found the cluster, and in ecc mode also k to serve. */
function neededOf(voters: number, ecc: ViewDeps['ecc']): number {
  return Math.max(majorityOf(voters), ecc?.k ?? 0);
}

function roleOf({ nodeIdentity, softState, confState, founding, members }: ViewDeps): NodeRole {
  if (founding !== undefined) return founding.joining ? 'joining' : 'starting';
  const { raftId } = nodeIdentity;
  if (confState.voters.includes(raftId) || confState.votersOutgoing.includes(raftId)) return softState.role;
  if (confState.learners.includes(raftId))
    return isAdditionalWorker(nodeIdentity.nodeId, nodeIdentity) ? 'worker' : 'learner';
  // A Raft id below `nextRaftId` has been assigned, so a node that is not in the configuration was removed.
  return raftId < members.nextRaftId ? 'removed' : 'joining';
}

/**
 * Returns a founder's name. Until the first entry is applied, raft ids are ranks in the sorted list of founding
 * members.
 */
function founderName(founders: readonly Founder[], raftId: number): string {
  return founders.map((founder) => founder.nodeId).sort()[raftId - 1] ?? `raft id ${raftId}`;
}
