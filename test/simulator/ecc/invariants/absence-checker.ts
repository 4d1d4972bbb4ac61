/**
 * Checks I15 and I16: an absent node loses its shard positions or its vote only after the leader that takes them has
 * not heard from it, or has excluded it (I92), for the full waiting period. The period is measured in true time, from the messages that reached
 * the leader of the command's term. The only other way to lose a vote is an exchange between zones (I49 d).
 */
import { type ClusterHealth, isExcluded, ROUND_MS } from '../../../../src/core/cluster/health/node-health.js';
import type { Heartbeat } from '../../../../src/core/cluster/leases/heartbeat.js';
import { MAX_VOTERS } from '../../../../src/core/cluster/membership/membership-plan.js';
import { type ConfChangeV2, decodeConfChange } from '../../../../src/core/raft/conf-change.js';
import type { PeerMessage } from '../../../../src/core/raft/messages.js';
import type { Entry } from '../../../../src/core/raft/types.js';
import { MessageGaps } from '../../message-gaps.js';
import { zonesThatVotesSurvive } from '../sim-zones.js';
import type { MapChange } from './map-checker.js';

/** This exceeds the maximum drift of a leader's clock. */
const MAX_DRIFT = 1.1;

/** Covers the election timeout for which a follower counts as active, and the commit of an exchange. */
const ACTIVE_WITHIN_MS = 1_000;

export interface AbsenceCheckerDeps {
  /** With 0, an absent node loses nothing. */
  readonly replaceAfterMs: number;
  nowMs(): number;
  /**
   * Whether the node has been removed from the cluster in this run, in which case it loses its positions for that
   * reason.
   */
  isRemoved(host: string): boolean;
  /** The voters of the configuration before that entry. */
  votersBefore(index: number): readonly number[];
  zoneOf(raftId: number): string | undefined;
  /** The m of the code. */
  toleratedFailures(): number;
  fail(invariant: string, details: string): void;
}

export class AbsenceChecker {
  private readonly deps: AbsenceCheckerDeps;
  private readonly heartbeats: MessageGaps;
  private readonly answers: MessageGaps;
  /** The newest heartbeat that the leader has received from each incarnation, in order, by term and node. */
  private readonly sequences = new Map<string, Map<number, number>>();
  private excludedSinceMs = new Map<string, number>();
  private lastIndex = 0;
  private demoted = 0;

  constructor(deps: AbsenceCheckerDeps) {
    this.deps = deps;
    this.heartbeats = new MessageGaps(() => deps.nowMs());
    this.answers = new MessageGaps(() => deps.nowMs());
  }

  /** The number of revoked votes. */
  get demotions(): number {
    return this.demoted;
  }

  onLeader(host: string, term: number): void {
    this.heartbeats.onLeader(host, term);
    this.answers.onLeader(host, term);
  }

  /**
   * A heartbeat that may come from an earlier incarnation is ignored, because the leader waits for one with its term.
   * So is one that a later heartbeat has overtaken, because its node may have exited since.
   */
  onHeartbeat(host: string, { nodeId, incarnation, sequence, answeredIn }: Heartbeat): void {
    const incarnations = this.sequences.get(`${answeredIn} ${nodeId}`) ?? new Map<number, number>();
    this.sequences.set(`${answeredIn} ${nodeId}`, incarnations);
    const isStaleIncarnation = incarnations.has(incarnation) && [...incarnations.keys()].at(-1) !== incarnation;
    if (isStaleIncarnation || sequence < (incarnations.get(incarnation) ?? 0)) return;
    incarnations.set(incarnation, sequence);
    this.heartbeats.onReceived(host, answeredIn, nodeId);
  }

  onPeerMessage(host: string, { type, term, from }: PeerMessage): void {
    if (type === 'append-response' || type === 'heartbeat-response') this.answers.onReceived(host, term, String(from));
  }

  onHealth({ records }: ClusterHealth): void {
    const hosts = records.filter(isExcluded).map(({ nodeId }) => nodeId);
    // An exclusion may begin just after a round, and is published with the next.
    const earliestMs = this.deps.nowMs() - ROUND_MS;
    this.excludedSinceMs = new Map(hosts.map((host) => [host, this.excludedSinceMs.get(host) ?? earliestMs]));
  }

  onMapChange({ command, term }: MapChange): void {
    if (command.type !== 'replace-holder' || this.deps.isRemoved(command.holder)) return;
    const what = `${command.holder} loses its place in group ${command.group}`;
    const excludedMs = this.deps.nowMs() - (this.excludedSinceMs.get(command.holder) ?? Infinity);
    const awayMs = Math.max(excludedMs, this.heartbeats.longestMs(term, command.holder));
    this.check('I15: who is away keeps its places for a while', what, awayMs);
  }

  onCommitted(entries: readonly Entry[]): void {
    for (const { index, term, type, data } of entries) {
      if (index <= this.lastIndex) continue;
      this.lastIndex = index;
      if (type === 'normal') continue;
      const changes = decodeConfChange(data)?.changes ?? [];
      const voters = this.deps.votersBefore(index);
      const zoneGain = this.zoneGainOf(changes, voters);
      if (zoneGain < 0 && changes.every((change) => change.type === 'add-voter') && !this.lacksVotesForCode(voters))
        this.deps.fail(
          'I130: no promotion lowers the tolerance of zone failures',
          `voters ${voters.join()} at ${index}`,
        );
      // These demote active voters.
      if (zoneGain > 0 || this.balancesZones(changes, voters, term)) continue;
      for (const change of changes) {
        if (change.type !== 'add-learner' || !voters.includes(change.id)) continue;
        this.demoted++;
        const silentMs = this.answers.longestMs(term, String(change.id));
        this.check('I16: who is away keeps its vote for a while', `raft id ${change.id} loses its vote`, silentMs);
      }
    }
  }

  private zoneGainOf(changes: ConfChangeV2['changes'], before: readonly number[]): number {
    const added = changes.filter(({ type }) => type === 'add-voter').map(({ id }) => id);
    const after = [...before.filter((voter) => !changes.some(({ id }) => id === voter)), ...added];
    const [from, to] = [before, after].map((voters) => voters.map((id) => this.deps.zoneOf(id)));
    // The zone of a voter whose disk is lost is no longer known.
    if ([...from!, ...to!].includes(undefined)) return 0;
    return zonesThatVotesSurvive(to!) - zonesThatVotesSurvive(from!);
  }

  private lacksVotesForCode(voters: readonly number[]): boolean {
    return voters.length <= 2 * this.deps.toleratedFailures();
  }

  private balancesZones(
    [recipient, donor, ...more]: ConfChangeV2['changes'],
    voters: readonly number[],
    term: number,
  ): boolean {
    if (recipient?.type !== 'add-voter' || donor?.type !== 'add-learner' || more.length > 0) return false;
    // While a seat is free, the learner is promoted without an exchange, unless that lowers the tolerance.
    const mayBePromoted = voters.length < MAX_VOTERS && this.zoneGainOf([recipient], voters) >= 0;
    if (mayBePromoted || voters.includes(recipient.id)) return false;
    if ([...voters, recipient.id].some((id) => (this.deps.zoneOf(id) ?? '') === '')) return false;
    // Only an active follower is exchanged. An early demotion of a silent voter has the same form.
    if (this.answers.currentMs(term, String(donor.id)) > ACTIVE_WITHIN_MS) return false;
    const votesAt = (raftId: number): number =>
      voters.filter((id) => this.deps.zoneOf(id) === this.deps.zoneOf(raftId)).length;
    return votesAt(donor.id) - votesAt(recipient.id) >= 2;
  }

  private check(invariant: string, what: string, silentMs: number): void {
    const { replaceAfterMs } = this.deps;
    if (replaceAfterMs > 0 && silentMs * MAX_DRIFT >= replaceAfterMs) return;
    this.deps.fail(invariant, `${what}, silent for ${Math.round(silentMs)} ms`);
  }
}
