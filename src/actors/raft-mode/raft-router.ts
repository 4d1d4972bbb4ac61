/**
 * Takes every client request of this node to where it is answered: reads to the store, once the leader has confirmed how
 * far it must have got; writes into the log if this node leads, else to the node that does.
 *
 * What arrives in one turn of the event loop goes on together: one entry for its writes, one question for its reads. Without
 * a leader, requests wait for the election if enough nodes are up, and fail at once if not.
 */
import { assertNever } from '../../base/assert.js';
import { asDcacheError, DcacheError } from '../../base/errors.js';
import type { Logger } from '../../base/log.js';
import {
  CLOCK_OFFSET_CLUSTER_VERSION,
  COLLECTIONS_CLUSTER_VERSION,
  KEEPS_LARGE_CLUSTER_VERSION,
} from '../../cluster/cluster-version.js';
import type { ClusterView } from '../../cluster/view.js';
import type { Entry } from '../../raft/types.js';
import { answerTo } from '../../service/ask.js';
import type { LogTime } from '../../store/log/log-clock.js';
import { sameRules, type MemoryRules } from '../../store/reclaim/memory-cap.js';
import { isWrite, type KeyWrite, type KvReply, type KvRequest } from '../../store/requests.js';
import { isScripted, noScripts, type ScriptEngine } from '../../store/scripts.js';
import type { StoreStats } from '../../store/store.js';
import type { KeyEventBuffer } from '../../store/watch/key-event-buffer.js';
import type { Compression } from '../compression/compression.js';
import type { ControlRequests } from '../control/control-options.js';
import type { ControlEvent } from '../control/events.js';
import { LongScripts } from '../data/long-scripts.js';
import { RaftModeClock } from './raft-mode-clock.js';
import { ReadPath, type PendingRead } from './read-path.js';
import type { PendingRequest } from '../data/pending-request.js';
import { lacksNodes, noLeaderError, RequestRouter, type RequestRouterDeps } from '../data/request-router.js';
import { ScriptPath, type PendingScript } from './script-path.js';
import type { StateMachine } from './state-machine.js';
import type { PieceSizes } from '../data/piece-sizes.js';
import { WritePath, type BatchHeader, type PendingWrite, type Proposal } from './write-path.js';

/** A question about reads that is open for longer is asked again. */
const READ_RETRY_MS = 300;
/** How often expiry and open questions are looked at. */
const HOUSEKEEPING_MS = 50;

/** The control side hears so late at the latest how far this side has applied. */
const REPORT_MS = 5;

/** When the control side is held up, by a slow disk say, requests wait here, where their time can run out unexposed. */
const MAX_UNTAKEN = 32;

/** What the router is told; snapshots are the business of data-side.ts. */
export type RouterEvent = Exclude<
  ControlEvent,
  {
    type:
      | 'restore'
      | 'snapshot-due'
      | 'users'
      | 'dictionaries'
      | 'map'
      | 'let-go'
      | 'hand-over'
      | 'leave-refused'
      | 'troubles';
  }
>;

export interface RouterDeps extends RequestRouterDeps {
  readonly stateMachine: StateMachine;
  /** Wall clock, ms since 1970: the leader's word for what time it is. */
  readonly wallMs: () => number;
  /** What this node's configuration allows the store; in force in the whole cluster while this node leads. */
  readonly memoryRules: MemoryRules;
  /** Values are made smaller before they are logged; else they stay as they are. */
  readonly compression?: Pick<Compression, 'writes' | 'repacking' | 'onApplied'>;
  /** Undefined: scripts are refused. */
  readonly scripts?: ScriptEngine | undefined;
  /** That of the store; undefined: nobody hears of keys. */
  readonly news?: KeyEventBuffer;
  /** How large values are cut; by LIMITS if left out. */
  readonly pieceSizes?: PieceSizes;
  readonly logger: Logger;
  /** To the control side, which calls `onTaken` when it has handled them. */
  submit(requests: ControlRequests, onTaken: () => void): void;
}

/** What this leader has logged for upkeep. Until it is applied there is nothing new to decide, and a log that lags behind is not made longer. */
interface MaintenanceInProgress {
  readonly ticket: number;
  /** Of the view it was decided in: with another leader it may be lost. */
  readonly term: number;
  /** Once it stands in the log. */
  index: number | undefined;
}

type Flush = Extract<KvRequest, { readonly type: 'flush' }>;

export class Router extends RequestRouter<RouterDeps> {
  private readonly writes: WritePath;
  private readonly reads: ReadPath;
  private readonly scripts: ScriptPath | undefined;
  private readonly clock: RaftModeClock;
  /** Of the last leader that this node has heard of. */
  private leaderTerm = 0;
  /** In which this process has proposed entries that may still be applied: it tells what they do to keys (I25). */
  private readonly ownTerms = new Set<number>();
  /** Committed; the first of them has been begun. */
  private unapplied: readonly Entry[] = [];
  private reportedApplied = 0;
  /** While a report of what has been applied is to leave by itself. */
  private cancelReport: (() => void) | undefined;
  private upkeep: MaintenanceInProgress | undefined;
  private flushScheduled = false;
  /** Turns' worth of work that the control side has not taken yet; at most MAX_UNTAKEN. */
  private untaken = 0;
  private stopHousekeeping: () => void = () => undefined;

  constructor(deps: RouterDeps) {
    super(deps, HOUSEKEEPING_MS);
    this.clock = new RaftModeClock(deps.stateMachine.store, {
      wallMs: deps.wallMs,
      monotonicMs: () => deps.scheduler.nowMs(),
      mayLogOffset: () => (this.view?.clusterVersion ?? 0) >= CLOCK_OFFSET_CLUSTER_VERSION,
    });
    const { store } = deps.stateMachine;
    const pack = (write: KeyWrite): KeyWrite => deps.compression?.writes.of(write) ?? write;
    this.writes = new WritePath(deps.pieceSizes, pack, (request, reply) =>
      deps.news?.onWrite(request, reply, store.timeMs - store.clockOffsetMs),
    );
    this.reads = new ReadPath((read) => this.answer(read));
    const { scripts: engine, stateMachine } = deps;
    this.scripts =
      engine &&
      new ScriptPath({
        engine,
        read: (read) => stateMachine.store.read(read, this.readTimeMs()),
        long: new LongScripts(deps.scheduler, () => this.flushLater()),
        nextIndex: () => stateMachine.appliedIndex + 1,
        knowsCollections: () => stateMachine.store.memoryRules.knowsCollections === true,
        propose: (request, timeoutMs, caller) => {
          const pending = this.pending.accept(request, timeoutMs, false, caller);
          if (pending !== undefined) this.writes.addFirst(pending as PendingWrite);
        },
      });
    this.keepHouse();
  }

  get appliedIndex(): number {
    return this.deps.stateMachine.appliedIndex;
  }

  /** An entry takes several turns: `goOn` has to be called until that is over, and no event but those about reads may come meanwhile. */
  get isWithinEntry(): boolean {
    return this.unapplied.length > 0;
  }

  get storeStats(): StoreStats {
    return this.deps.stateMachine.store.stats();
  }

  /** Why this node cannot serve now; undefined when it can. */
  get notServing(): string | undefined {
    if (this.draining) return 'the node is stopping';
    if (this.outOfService !== undefined) return this.outOfService;
    if (this.view === undefined) return 'the node is starting';
    if (this.leads() || this.leaderAddress() !== undefined) return undefined;
    return noLeaderError(this.view, this.obstacle).message;
  }

  get shortage(): DcacheError | undefined {
    return this.view !== undefined && lacksNodes(this.view) ? this.unserved : undefined;
  }

  protected get unserved(): DcacheError | undefined {
    return this.view && noLeaderError(this.view, this.obstacle);
  }

  /** Another node is about to lead: what waits here will go there. */
  prepareToForward(): void {
    const { view } = this;
    for (const { raftId, clientAddress } of view?.members ?? []) {
      if (raftId !== view?.raftId && clientAddress !== '') this.deps.forwarder.prepare?.(clientAddress);
    }
  }

  override stop(): void {
    this.stopHousekeeping();
    this.cancelReport?.();
    super.stop();
  }

  onEvent(event: RouterEvent): void {
    switch (event.type) {
      case 'view':
        this.view = event.view;
        this.writes.onTerm(event.view.term);
        if (event.view.term !== this.upkeep?.term) this.upkeep = undefined;
        this.askNewLeader(event.view);
        this.unpark();
        // Large values begin anew with the next leader.
        if (!this.leads() && this.writes.hasUploads) this.flushLater();
        return;
      case 'connection-refused':
      case 'discovery':
        return; // handled by the node
      case 'obstacle':
        this.obstacle = event.message;
        return;
      case 'proposed':
        if (event.ticket === this.upkeep?.ticket) this.upkeep.index = event.index;
        this.ownTerms.add(event.term);
        this.writes.onProposed(event.ticket, event.index, event.term);
        return;
      case 'not-proposed':
        if (event.ticket === this.upkeep?.ticket) this.upkeep = undefined;
        for (const write of this.writes.onNotProposed(event.ticket, event.reason)) {
          // With another leader known there, the view that names it may have come already; then no other will.
          if (event.reason === 'forwarding-disabled') this.route(write);
          else this.park(write);
        }
        return;
      case 'read-ready':
        this.reads.onReady(event.ticket, event.index, this.isWithinEntry ? -1 : this.appliedIndex);
        return;
      case 'read-refused':
        for (const read of this.reads.onRefused(event.ticket)) this.park(read);
        return;
      case 'committed':
        this.apply(event.entries);
        return;
      default:
        assertNever(event, 'control event');
    }
  }

  /** The state has been replaced by that of a snapshot. */
  onRestored(): void {
    const { appliedIndex } = this.deps.stateMachine;
    this.writes.onRestored(appliedIndex);
    this.onAppliedUpTo(appliedIndex);
    this.flushLater();
  }

  /** For whoever calls `goOn`: requests and answers have their turn in between. */
  nextIteration(task: () => void): void {
    this.deps.scheduler.nextIteration(task);
  }

  goOn(): void {
    this.apply(this.unapplied);
  }

  private apply(entries: readonly Entry[]): void {
    const { stateMachine } = this.deps;
    this.unapplied = [];
    for (const [place, entry] of entries.entries()) {
      if (stateMachine.work(entry)) {
        this.unapplied = entries.slice(place);
        return this.reads.onBegun(entry.index, (key) => stateMachine.isSettled(key));
      }
      const replies = stateMachine.apply(entry);
      this.writes.onApplied(entry.index, entry.term, replies);
      this.deps.news?.onApplied(this.ownTerms.has(entry.term));
    }
    for (const term of this.ownTerms) if (term < stateMachine.appliedTerm) this.ownTerms.delete(term);
    this.deps.compression?.onApplied(stateMachine.appliedIndex);
    this.onAppliedUpTo(stateMachine.appliedIndex);
    this.flushLater();
  }

  private onAppliedUpTo(index: number): void {
    if (this.upkeep?.index !== undefined && this.upkeep.index <= index) this.upkeep = undefined;
    this.reads.onApplied(index);
  }

  protected route(pending: PendingRequest): void {
    const { request } = pending;
    const isNoted = request.type === 'get' && request.notesMiss === true;
    // A miss is noted where writes to its key are decided.
    if (!isWrite(request) && (!isNoted || this.leads())) {
      if (this.view !== undefined && this.view.leader !== 0) {
        this.reads.add(pending as PendingRead);
        this.flushLater();
      } else this.park(pending);
      return;
    }
    if (this.leads()) {
      if (request.type === 'flush') return void this.flushInSteps(pending, request);
      if (!isScripted(request)) this.writes.add(pending as PendingWrite);
      else if (this.scripts === undefined) return pending.failed(noScripts());
      else this.scripts.add(pending as PendingScript);
      this.flushLater();
      return;
    }
    const address = this.leaderAddress();
    if (address === undefined) this.park(pending);
    else if (pending.forwarded) pending.failed(new DcacheError('NO_LEADER', 'this node is no longer the leader'));
    else this.forward(pending, address);
  }

  /** Other databases may have keys that stay: then a step removes some, and tells where the next one begins. Never rejects. */
  private async flushInSteps(pending: PendingRequest, request: Flush): Promise<void> {
    let removed = 0;
    pending.mayHaveApplied = true;
    try {
      for (let step = request; ;) {
        const reply = await this.logged(step, pending);
        if (reply.type !== 'flush') throw new DcacheError('INTERNAL', `a flush was answered by ${reply.type}`);
        removed += reply.removed;
        if (reply.nextTag === undefined) return pending.done({ type: 'flush', removed });
        step = { ...request, fromTag: reply.nextTag };
      }
    } catch (error) {
      const failure = asDcacheError(error);
      if (removed === 0) return pending.failed(failure);
      const told = `${removed} keys were removed, others may remain (${failure.message}); flush again`;
      pending.failed(new DcacheError('OUTCOME_UNKNOWN', told, { cause: failure }));
    }
  }

  /** What a write is answered that is a part of what `whole` asks for. */
  private logged(write: Flush, whole: PendingRequest): Promise<KvReply> {
    const timeoutMs = Math.max(1, whole.deadlineMs - this.deps.scheduler.nowMs());
    return answerTo((caller) => {
      const pending = this.pending.accept(write, timeoutMs, whole.forwarded, caller);
      if (pending === undefined) return;
      this.writes.add(pending);
      this.flushLater();
    });
  }

  protected onForwardFailed(pending: PendingRequest, failure: DcacheError): void {
    if (failure.code !== 'NO_LEADER' && failure.code !== 'UNREACHABLE' && failure.code !== 'SHUTTING_DOWN') {
      return pending.failed(failure);
    }
    this.routeAgain(pending);
  }

  /** A leader that steps down forgets what it was asked. */
  private askNewLeader({ leader, term }: ClusterView): void {
    if (leader === 0 || term === this.leaderTerm) return;
    this.leaderTerm = term;
    for (const read of this.reads.takeUnanswered(Infinity)) this.route(read);
  }

  private flushLater(): void {
    if (this.flushScheduled) return;
    this.flushScheduled = true;
    this.deps.scheduler.whenGathered(() => {
      this.flushScheduled = false;
      this.flush();
    });
  }

  private flush(): void {
    if (this.untaken >= MAX_UNTAKEN) return;
    const { stateMachine, scheduler } = this.deps;
    const proposals = this.leads() ? this.takeProposals() : this.rerouteWrites();
    const question = this.reads.takeQuestion(scheduler.nowMs());
    const applied = stateMachine.appliedIndex;
    if (proposals.length === 0 && question === undefined) return this.reportAppliedLater();
    this.reportedApplied = applied;
    this.submit({ proposals, reads: question === undefined ? [] : [question], applied });
  }

  private takeProposals(): Proposal[] {
    const { scripts, writes } = this;
    // Until it has taken over, a leader knows neither the clock offset (I34) nor which dictionaries the log has dropped (I22).
    if (!this.hasTakenOver || writes.isHeldUp || this.isWithinEntry) return [];
    if (scripts?.isOvertaken === true && (writes.isInProgress || this.upkeep !== undefined)) return [];
    const now = this.leaderTime();
    scripts?.run(now);
    return writes.takeProposals(() => this.batchHeader(now));
  }

  /** Nobody waits for it: it travels with the next requests, if they come soon. */
  private reportAppliedLater(): void {
    const { scheduler, stateMachine } = this.deps;
    if (this.cancelReport !== undefined || stateMachine.appliedIndex === this.reportedApplied) return;
    this.cancelReport = scheduler.after(REPORT_MS, () => {
      this.cancelReport = undefined;
      const applied = stateMachine.appliedIndex;
      if (applied === this.reportedApplied || this.untaken >= MAX_UNTAKEN) return;
      this.reportedApplied = applied;
      this.submit({ proposals: [], reads: [], applied });
    });
  }

  private submit(requests: ControlRequests): void {
    this.untaken++;
    this.deps.submit(requests, () => {
      if (this.untaken-- === MAX_UNTAKEN) this.flushLater();
    });
  }

  /** Leadership was lost between the request and the end of its turn. */
  private rerouteWrites(): [] {
    const waiting = [...(this.scripts?.takeWaiting() ?? []), ...this.writes.takeQueue()];
    for (const write of waiting) if (!write.settled) this.route(write);
    return [];
  }

  private answer(read: PendingRead): void {
    if (read.settled) return;
    const reply = this.deps.stateMachine.store.read(read.request, this.readTimeMs());
    read.done(this.writes.misses.answer(read.request, reply));
  }

  private keepHouse(): void {
    this.stopHousekeeping = this.deps.scheduler.after(HOUSEKEEPING_MS, () => {
      this.keepHouse();
      const unanswered = this.reads.takeUnanswered(this.deps.scheduler.nowMs() - READ_RETRY_MS);
      for (const read of unanswered) this.route(read);
      // Refused by a leader that is still there, as it does for a moment before it hands over: no view will tell of that.
      if (this.leads() || this.leaderAddress() !== undefined) this.unpark();
      this.maybeProposeUpkeep();
      // What the log did not take is proposed again, what was given up is dropped, and what was held up in vain goes on.
      if (this.writes.hasUploads || this.writes.hasQueue) this.flushLater();
    });
  }

  /** Expiry is a decision of the leader's clock that goes through the log (docs/internals/replication.md, I2), and so is the memory cap. */
  private maybeProposeUpkeep(): void {
    const repacking = this.deps.compression?.repacking;
    if (!this.leads()) return repacking?.onFollowing();
    if (!this.hasTakenOver) return;
    if (this.upkeep !== undefined || this.untaken >= MAX_UNTAKEN || this.writes.isHeldUp || this.isWithinEntry) return;
    const { store } = this.deps.stateMachine;
    const now = this.leaderTime();
    const isDue = this.clock.isEntryDue(now) || !sameRules(store.memoryRules, this.memoryRules);
    const repacked = repacking?.next();
    if (!isDue && repacked === undefined) return;
    const proposal = this.writes.proposeUpkeep(this.batchHeader(now), repacked ?? []);
    this.upkeep = { ticket: proposal.ticket, term: this.view?.term ?? 0, index: undefined };
    this.submit({ proposals: [proposal], reads: [], applied: 0 });
  }

  /** Replicas decide alike, so what this node knows alone goes into the log before anything is decided on it. */
  private batchHeader({ timeMs, clockOffsetMs }: LogTime): BatchHeader {
    const { store } = this.deps.stateMachine;
    const { memoryRules } = this;
    return {
      timeMs,
      clockOffsetMs,
      memoryRules: sameRules(store.memoryRules, memoryRules) ? undefined : memoryRules,
      readMarks: store.takeReadMarks(),
    };
  }

  /** For all replicas, as far as every release among them knows it. */
  private get memoryRules(): MemoryRules {
    const { maxBytes, policy } = this.deps.memoryRules;
    const version = this.view?.clusterVersion ?? 0;
    return {
      maxBytes,
      policy,
      ...(version >= KEEPS_LARGE_CLUSTER_VERSION && policy === 'lru' && { keepsLarge: true }),
      ...(version >= COLLECTIONS_CLUSTER_VERSION && { knowsCollections: true }),
    };
  }

  /** Only for a leader that has taken over. */
  private leaderTime(): LogTime {
    return this.clock.ofLeader(this.deps.stateMachine.appliedTerm);
  }

  /** The log time from which reads count remaining TTLs. */
  private readTimeMs(): number {
    return this.hasTakenOver ? this.leaderTime().timeMs : this.clock.ofFollower();
  }

  private leads(): boolean {
    return this.view?.role === 'leader' && this.view.clusterId !== undefined;
  }

  /** Everything has been applied here that leaders before this one have logged. */
  private get hasTakenOver(): boolean {
    return this.leads() && this.view?.term === this.deps.stateMachine.appliedTerm;
  }

  private leaderAddress(): string | undefined {
    const { view } = this;
    if (view === undefined || view.leader === 0 || view.leader === view.raftId) return undefined;
    const address = view.members.find((member) => member.raftId === view.leader)?.clientAddress;
    return address === '' ? undefined : address;
  }
}
