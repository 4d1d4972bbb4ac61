/**
 * Tests three instances of the protocol on a network that delivers immediately. The simulator adds loss, reordering and
 * the real Raft.
 */
import { describe, expect, test } from 'vitest';
import type { NodeId, RaftId } from '../../../../src/base/ids.js';
import type { DiscoveryMessage, NodeReport } from '../../../../src/core/cluster/discovery/directory.js';
import { Discovery, type DiscoveryContext } from '../../../../src/core/cluster/discovery/discovery.js';
import { type DiscoveryView, resolveMasters } from '../../../../src/core/cluster/discovery/discovery-view.js';
import type { Member } from '../../../../src/core/cluster/membership/members.js';
import type { PeerMessage } from '../../../../src/core/raft/messages.js';
import { reportOf } from '../../../support/directories.js';

const IDS = [1, 2, 3];
const TIMEOUT_TICKS = 14;
const MEMBERS = IDS.map((id) => ({ raftId: id as RaftId, nodeId: `n${id}` as NodeId }) as Member);

class Cluster {
  term = 1;
  leader = 1;
  timeoutFactor = 1;
  /** Nodes whose messages are lost in both directions while their connections stay open. */
  readonly silent = new Set<number>();
  readonly crashed = new Set<number>();
  /** Earlier Raft ids of nodes that have joined again. */
  readonly replaced: Member[] = [];
  readonly transfers: number[] = [];
  readonly sent: DiscoveryMessage['type'][] = [];
  private readonly cores = new Map<number, Discovery>();
  private readonly reports = new Map<number, NodeReport>();
  private readonly followsLeader: boolean;

  constructor(followsLeader: boolean) {
    this.followsLeader = followsLeader;
    for (const id of IDS) this.restart(id);
    this.run(6);
  }

  restart(raftId: number): void {
    const { followsLeader } = this;
    const options = { raftId, nodeId: `n${raftId}`, followsLeader, heartbeatTicks: 2, electionTicks: 6 };
    this.cores.set(raftId, new Discovery(options));
    this.crashed.delete(raftId);
    this.report(raftId, reportOf(raftId));
  }

  report(id: number, report: NodeReport): void {
    this.reports.set(id, report);
    this.core(id).setReport(report);
  }

  elect(id: number): void {
    this.term++;
    this.leader = id;
  }

  requestFailover(index: number, epoch: number): void {
    this.core(this.leader).onMessage('n3', { type: 'failover', request: { index, epoch } }, this.context(this.leader));
  }

  run(ticks: number): void {
    for (let tick = 0; tick < ticks; tick++) {
      for (const id of IDS) {
        this.core(id).onTicks(1);
        if (id === this.leader || !this.connects(id, this.leader)) continue;
        this.core(id).onRaftMessage({ type: 'heartbeat', from: this.leader } as PeerMessage);
        this.core(this.leader).onRaftMessage({ type: 'heartbeat-response', from: id } as PeerMessage);
      }
      for (const id of IDS) this.poll(id);
    }
  }

  view(id: number): DiscoveryView {
    return this.core(id).view(this.context(id));
  }

  /** Returns what the node answers for each name; a dash stands for no answer. */
  masters(id: number): string {
    const masters = resolveMasters(this.view(id), `n${id}`, this.reports.get(id) ?? reportOf(id));
    return masters.map((master) => master?.node.nodeId ?? '-').join(' ');
  }

  private poll(id: number): void {
    if (this.crashed.has(id)) return;
    const { messages, transferTo } = this.core(id).poll(this.context(id));
    if (transferTo !== undefined) this.transfers.push(transferTo);
    for (const [to, message] of messages.filter(([peer]) => this.connects(id, peer))) {
      this.sent.push(message.type);
      this.core(to).onMessage(`n${id}`, message, this.context(to));
    }
  }

  private connects(...ids: number[]): boolean {
    return ids.every((id) => !this.silent.has(id) && !this.crashed.has(id));
  }

  private context(id: number): DiscoveryContext {
    const connected = new Set(IDS.filter((peer) => peer !== id && !this.crashed.has(peer)));
    const { term, leader, timeoutFactor } = this;
    return { term, leader, timeoutFactor, members: { list: [...this.replaced, ...MEMBERS], founders: IDS }, connected };
  }

  private core(id: number): Discovery {
    return this.cores.get(id) ?? expect.fail(`there is no node ${id}`);
  }
}

describe('in ecc mode', () => {
  test('all nodes agree, and an idle cluster sends only the refreshes', () => {
    const cluster = new Cluster(false);
    expect(IDS.map((id) => cluster.masters(id))).toEqual(Array(3).fill('n1 n2 n3'));
    cluster.sent.length = 0;
    cluster.run(3 * TIMEOUT_TICKS);
    expect(cluster.sent).toEqual(Array(6).fill('directory'));
  });

  test('a node that has joined under a second Raft id adds no name', () => {
    const cluster = new Cluster(false);
    cluster.replaced.push({ raftId: 9 as RaftId, nodeId: 'n2' as NodeId } as Member);
    cluster.silent.add(9);
    cluster.run(2);
    expect(cluster.masters(3)).toBe('n1 n2 n3');
  });

  test('a broken connection moves a name immediately, and silence after the timeout', () => {
    const cluster = new Cluster(false);
    cluster.crashed.add(2);
    cluster.silent.add(3);
    cluster.run(TIMEOUT_TICKS);
    expect(cluster.masters(1)).toBe('n1 n1 n3');
    cluster.run(1);
    expect(cluster.masters(1)).toBe('n1 n1 n1');
  });

  test("the timeout grows with Raft's election timeout", () => {
    const cluster = new Cluster(false);
    cluster.timeoutFactor = 4;
    cluster.silent.add(3);
    cluster.run(4 * TIMEOUT_TICKS);
    expect(cluster.masters(1)).toBe('n1 n2 n3');
  });

  test('a partitioned node stops naming itself, and later names no node', () => {
    const cluster = new Cluster(false);
    cluster.silent.add(3);
    cluster.run(TIMEOUT_TICKS + 1);
    expect(cluster.masters(3)).toBe('n1 n2 -');
    cluster.run(4 * TIMEOUT_TICKS);
    expect(cluster.masters(3)).toBe('- - -');
    cluster.silent.clear();
    cluster.run(3);
    expect(cluster.masters(3)).toBe(cluster.masters(1));
  });

  test('a stopping node never names itself', () => {
    const cluster = new Cluster(false);
    cluster.report(2, reportOf(2, false));
    expect(cluster.masters(2)).toBe('n1 - n3');
    cluster.run(2);
    expect(cluster.masters(2)).toBe('n1 n1 n3');
  });

  test('a node that returns gets a name back after ten seconds', () => {
    const cluster = new Cluster(false);
    cluster.crashed.add(2);
    cluster.run(1);
    cluster.restart(2);
    cluster.run(13 * TIMEOUT_TICKS);
    expect(cluster.masters(2)).toBe('n1 n1 n3');
    cluster.run(TIMEOUT_TICKS);
    expect(cluster.masters(2)).toBe('n1 n2 n3');
  });

  test('the names stay under a new leader, even one that has just restarted', () => {
    const cluster = new Cluster(false);
    cluster.requestFailover(0, 1);
    cluster.run(1);
    expect(cluster.masters(3)).toBe('n2 n1 n3');
    cluster.restart(3);
    cluster.elect(3);
    cluster.run(6);
    expect(IDS.map((id) => cluster.masters(id))).toEqual(Array(3).fill('n2 n1 n3'));
  });

  test('a repeated failover request moves the name once', () => {
    const cluster = new Cluster(false);
    for (let i = 0; i < 2; i++) {
      cluster.requestFailover(0, 1);
      cluster.run(1);
    }
    expect(cluster.masters(3)).toBe('n2 n1 n3');
    expect(cluster.transfers).toEqual([]);
  });

  test('a broken link is flagged only until the leader would have reacted', () => {
    const cluster = new Cluster(false);
    cluster.crashed.add(2);
    expect(cluster.view(3).disconnected).toEqual(['n2']);
    cluster.run(2 * TIMEOUT_TICKS + 1);
    expect(cluster.view(3).disconnected).toEqual([]);
  });

  test('use of a name at one node is propagated to all nodes', () => {
    const cluster = new Cluster(false);
    cluster.report(2, { ...reportOf(2), usedNames: [2] });
    cluster.run(2);
    expect(cluster.view(3).directory?.usedNames).toEqual([2]);
  });
});

describe('in raft mode', () => {
  test('silence moves a name only while the leader hears a majority', () => {
    const cluster = new Cluster(true);
    cluster.silent.add(2).add(3);
    cluster.run(2 * TIMEOUT_TICKS);
    cluster.silent.delete(2);
    cluster.run(TIMEOUT_TICKS);
    expect(cluster.masters(2)).toBe('n1 n2 n3');
    cluster.run(1);
    expect(cluster.masters(2)).not.toContain('n3');
  });

  test('the master is the leader', () => {
    const cluster = new Cluster(true);
    cluster.silent.add(1);
    cluster.elect(3);
    cluster.run(1);
    expect(cluster.masters(2)).toMatch(/^n3 /);
  });

  test('a failover moves the leadership too', () => {
    const cluster = new Cluster(true);
    cluster.requestFailover(0, 1);
    cluster.run(2);
    expect(cluster.masters(3)).toBe('n2 n1 n3');
    expect(cluster.transfers).toEqual([2]);
  });
});
