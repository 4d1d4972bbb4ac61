/**
 * Runs the detection of slow nodes (cluster/health) on the control thread, in both modes. Each report of the main thread
 * ends a round. A follower then sends its measurements to the leader, and the leader its evaluation to all nodes.
 */
import type { NodeId } from '../../../base/ids.js';
import { type ExclusionContext, planExclusion } from '../../../core/cluster/health/exclusion.js';
import { HealthLedger } from '../../../core/cluster/health/health-ledger.js';
import type { Evaluation, HealthMessage, HealthReport, Vitals } from '../../../core/cluster/health/health-messages.js';
import {
  encodeReport,
  encodeRound,
  LEDGER_INPUT_MESSAGE,
  type LedgerInput,
} from '../../../core/cluster/health/ledger-inputs.js';
import {
  type ClusterHealth,
  type HealthRecord,
  isExcluded,
  isSuspect,
  NO_HEALTH,
} from '../../../core/cluster/health/node-health.js';
import { probedPeers } from '../../../core/cluster/health/probes.js';
import type { GroupMember } from '../../../core/cluster/map/cluster-map.js';
import { machinesOf, type WorkerLocations } from '../../../core/cluster/membership/machines.js';
import type { NodeIdentity } from '../../../core/cluster/membership/node-identity.js';
import type { RaftStateMachine } from '../../raft-state-machine.js';
import type { ClusterState } from '../cluster-state.js';
import type { ControlDeps } from '../control-options.js';
import type { ControlSender } from '../ports.js';
import { Prober } from './prober.js';

/** An evaluation outlasts an election, but not a long time without a leader. */
const EXPIRY_ROUNDS = 10;
/** A slow leader keeps its groups for so long, because its successor could not reassign them at once (I4 d). */
const TRANSFER_ROUNDS = 2;
const NO_EVALUATION: Evaluation = { ...NO_HEALTH, term: 0, round: 0, isActive: false };

export interface HealthDriverDeps extends Pick<ControlDeps, 'transport' | 'scheduler' | 'logger' | 'takeFlushMs'> {
  readonly nodeIdentity: NodeIdentity;
  readonly raft: Pick<RaftStateMachine, 'status'>;
  readonly state: ClusterState;
  readonly workers: () => WorkerLocations;
  /** Returns what the leader knows about the groups, or undefined in raft mode. */
  readonly ecc: () => ExclusionContext['ecc'];
  readonly handOverLeadership: () => void;
  readonly emit: (health: ClusterHealth) => void;
}

export class HealthDriver {
  private readonly deps: HealthDriverDeps;
  private readonly prober: Prober;
  /** Set while this node is the leader. */
  private ledger: HealthLedger | undefined;
  private evaluation = NO_EVALUATION;
  private evaluationAge = 0;

  constructor(deps: HealthDriverDeps) {
    this.deps = deps;
    const { nodeId: self } = deps.nodeIdentity;
    this.prober = new Prober({
      scheduler: deps.scheduler,
      isOnProbation: (peer) =>
        this.evaluation.records.some((record) => isExcluded(record) && [self, peer].includes(record.nodeId)),
      send: (peer, probe) => deps.transport.sendControl(this.raftIdOf(peer), { type: 'probe', probe }),
    });
  }

  stop(): void {
    this.prober.stop();
  }

  onRole(isLeader: boolean): void {
    if (isLeader && this.ledger === undefined) this.logInput(() => ['elected']);
    this.ledger = isLeader ? (this.ledger ?? new HealthLedger(this.evaluation)) : undefined;
  }

  onVitals(vitals: Vitals): void {
    const { nodeIdentity, transport, raft, state, workers, takeFlushMs } = this.deps;
    const { ledger, members } = this;
    const [machineOf, connected] = [machinesOf(workers()), transport.connected()];
    const peers = probedPeers(nodeIdentity.nodeId, members, machineOf).filter((peer) =>
      connected.has(this.raftIdOf(peer)),
    );
    const flushMs = takeFlushMs?.() ?? vitals.flushMs;
    const report = { ...vitals, flushMs, ...this.prober.nextRound(peers, this.evaluation.isActive) };
    if (++this.evaluationAge === EXPIRY_ROUNDS) this.adopt(NO_EVALUATION);
    if (ledger === undefined)
      return transport.sendControl(raft.status().softState.leader, { type: 'health-report', report });

    const resyncing = new Set(state.map.current.groups.flatMap(({ joining }) => joining.map(({ nodeId }) => nodeId)));
    this.onReport(nodeIdentity.nodeId, nodeIdentity.incarnation, report);
    this.logInput(() => ['round', encodeRound({ members, machineOf, resyncing })]);
    ledger.endRound({ members, machineOf, resyncing });
    this.publish(ledger);
    const { avoided } = this;
    const hasSuccessor = state.confState.voters.some((voter) => connected.has(voter) && !avoided.includes(voter));
    if (avoided.includes(nodeIdentity.raftId) && hasSuccessor) this.deps.handOverLeadership();
  }

  onMessage({ nodeId, raftId, incarnation }: ControlSender, message: HealthMessage): void {
    if (this.raftIdOf(nodeId) !== raftId) return;
    if (message.type === 'probe') return this.prober.onProbe(nodeId, message.probe);
    if (message.type === 'health-report') return this.onReport(nodeId, incarnation, message.report);
    const { term, round } = message.evaluation;
    const isOutdated = (term - this.evaluation.term || round - this.evaluation.round) < 0;
    if (this.ledger === undefined && !isOutdated) this.adopt(message.evaluation);
  }

  /** The Raft ids of the nodes that should not be the leader. */
  get avoided(): readonly number[] {
    const suspects = this.ledger?.suspects.filter(({ decision }) => !['disabled', 'readmitted'].includes(decision));
    return suspects?.map(({ nodeId }) => this.raftIdOf(nodeId)) ?? [];
  }

  /** Returns the nodes that must be out of their groups, which never takes a group's last redundancy (I92). */
  exclusions(): readonly HealthRecord[] {
    const { ledger } = this;
    if (ledger === undefined) return [];
    const { state, workers, ecc, nodeIdentity } = this.deps;
    ledger.decide((suspect) =>
      planExclusion(suspect, {
        rivals: ledger.rivals,
        registry: state.members.registry,
        machineOf: machinesOf(workers()),
        silent: this.members.filter((nodeId) => !ledger.isReporting(nodeId)),
        ecc: ecc(),
      }),
    );
    return ledger.suspects
      .filter(isExcluded)
      .filter(({ nodeId, ageRounds }) => nodeId !== nodeIdentity.nodeId || ageRounds >= TRANSFER_ROUNDS);
  }

  onRemoved({ nodeId, incarnation }: GroupMember, cause: 'flapping' | 'link'): void {
    // A slow leader is more likely at fault than the node.
    if (this.ledger === undefined || this.avoided.includes(this.deps.nodeIdentity.raftId)) return;
    this.logInput(() => ['removed', nodeId, incarnation, cause]);
    this.ledger.onRemoved(nodeId, incarnation, cause);
  }

  /** Returns false if the node is not a suspect. */
  readmit(nodeId: string): boolean {
    if (this.ledger?.readmit(nodeId) !== true) return false;
    this.logInput(() => ['readmitted', nodeId]);
    this.publish(this.ledger);
    return true;
  }

  private onReport(nodeId: NodeId, incarnation: number, report: HealthReport): void {
    if (this.ledger === undefined) return;
    this.logInput(() => ['report', nodeId, incarnation, encodeReport(report)]);
    this.ledger.onReport(nodeId, incarnation, report);
  }

  private logInput(input: () => LedgerInput): void {
    const { logger } = this.deps;
    if (logger.isEnabled('debug')) logger.debug({ input: JSON.stringify(input()) }, LEDGER_INPUT_MESSAGE);
  }

  private get members(): readonly NodeId[] {
    return this.deps.state.members.list.map(({ nodeId }) => nodeId);
  }

  private raftIdOf(nodeId: NodeId): number {
    return this.deps.state.members.byNodeId(nodeId)?.raftId ?? 0;
  }

  private publish(ledger: HealthLedger): void {
    const { raft, transport } = this.deps;
    this.exclusions();
    const { health, round, isActive } = ledger;
    const evaluation = { ...health, round, isActive, term: raft.status().hardState.term };
    for (const record of health.records) this.logChange(record);
    for (const raftId of transport.connected().keys())
      transport.sendControl(raftId, { type: 'evaluation', evaluation });
    this.adopt(evaluation);
  }

  private logChange(record: HealthRecord): void {
    const { nodeId: peer, cause, decision, incidents, probationRounds } = record;
    const before = this.evaluation.records.find((known) => known.nodeId === peer && isSuspect(known));
    if (!isSuspect(record)) {
      if (before !== undefined) this.deps.logger.info({ peer }, 'a node has passed its probation');
    } else if (before?.decision !== decision) {
      const latencies = { latencyMs: Math.round(record.latencyMs), usualMs: Math.round(record.usualMs) };
      this.deps.logger.warn(
        { peer, cause, ...(record.latencyMs > 0 && latencies), incidents, probationRounds, decision },
        isExcluded(record) ? 'excluding a slow or flapping node' : 'a slow or flapping node stays in service',
      );
    }
  }

  private adopt(evaluation: Evaluation): void {
    this.evaluation = evaluation;
    this.evaluationAge = 0;
    const { latencies, records, processes } = evaluation;
    this.deps.emit({ latencies, records, processes });
  }
}
