/**
 * Runs the discovery protocol (cluster/discovery) on the control thread. It sends the messages and reports the result
 * to the main thread.
 */
import type { DiscoveryMessage, FailoverRequest, NodeReport } from '../../core/cluster/discovery/directory.js';
import { Discovery, type DiscoveryContext, type DiscoveryOptions } from '../../core/cluster/discovery/discovery.js';
import { type DiscoveryView, NO_DISCOVERY, sameDiscoveryView } from '../../core/cluster/discovery/discovery-view.js';
import type { PeerMessage } from '../../core/raft/messages.js';
import type { RaftStateMachine } from '../raft-state-machine.js';
import type { MemberTable } from './membership/member-table.js';
import type { ControlSender, PeerTransport } from './ports.js';

export interface DiscoveryDriverDeps {
  readonly options: DiscoveryOptions;
  readonly raft: Pick<RaftStateMachine, 'status' | 'timeoutFactor' | 'transferLeader'>;
  readonly members: MemberTable;
  readonly transport: Pick<PeerTransport, 'sendControl' | 'connected'>;
  readonly emit: (view: DiscoveryView) => void;
}

export class DiscoveryDriver {
  private readonly deps: DiscoveryDriverDeps;
  private readonly core: Discovery;
  private isStarted = false;
  private view = NO_DISCOVERY;

  constructor(deps: DiscoveryDriverDeps) {
    this.deps = deps;
    this.core = new Discovery(deps.options);
  }

  onTicks(count: number): void {
    this.core.onTicks(count);
  }

  onRaftMessages(messages: readonly PeerMessage[]): void {
    for (const message of messages) this.core.onRaftMessage(message);
  }

  setReport(report: NodeReport): void {
    this.isStarted = true;
    this.core.setReport(report);
  }

  onMessage({ nodeId, raftId }: ControlSender, message: DiscoveryMessage): void {
    if (this.deps.members.byNodeId(nodeId)?.raftId !== raftId) return;
    this.core.onMessage(nodeId, message, this.context());
    this.poll();
  }

  /**
   * Asks the leader to move a master name. The request may be lost, so the caller repeats it until the name has moved.
   */
  requestFailover(request: FailoverRequest): void {
    const { options, transport } = this.deps;
    const context = this.context();
    const message: DiscoveryMessage = { type: 'failover', request };
    if (context.leader === options.raftId) this.core.onMessage(options.nodeId, message, context);
    else transport.sendControl(context.leader, message);
    this.poll();
  }

  poll(): void {
    if (!this.isStarted) return;
    const { raft, transport, emit } = this.deps;
    const context = this.context();
    const { messages, transferTo } = this.core.poll(context);
    for (const [to, message] of messages) transport.sendControl(to, message);
    const view = this.core.view(context);
    if (!sameDiscoveryView(view, this.view)) {
      this.view = view;
      emit(view);
    }
    if (transferTo !== undefined) raft.transferLeader(transferTo);
  }

  private context(): DiscoveryContext {
    const { raft, members, transport } = this.deps;
    const { hardState, softState } = raft.status();
    return {
      term: hardState.term,
      leader: softState.leader,
      timeoutFactor: raft.timeoutFactor,
      members: members.snapshot(),
      connected: transport.connected(),
    };
  }
}
