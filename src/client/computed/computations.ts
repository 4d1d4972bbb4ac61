/**
 * Decides who computes, waits and stores for `getOrSet`, by rules 1 to 5 of docs/internals/computed-values.md. The module
 * is pure: events go in through the methods, and what is to be done comes out in `effects`.
 *
 * A caller gets only a value that was read after it began, or one computed under the ticket that it has read (I205).
 */
import {
  type Caller,
  type CallPolicy,
  type Claim,
  type Computation,
  type Effect,
  type Finding,
  type Flight,
  type Interruption,
  type KeyState,
  nameOf,
  newCaller,
  newFlight,
  type StoreOutcome,
  type Ticket,
} from './flights.js';

/** A caller waits for this many claims' time, and then computes without one. */
const AWAITED_CLAIMS = 2;
/** A node holds the reply for a missing key unless it holds too many, and never that for an undecodable value. */
const CLAIM_INTERVAL_MS = { absent: 20, version: 200 } as const;
/** A client does not refresh a key again for this long after a failure, or after finding that another does. */
const REFRESH_PAUSE_MS = 1_000;
/** A computation for which no caller waits is given up after this time. */
export const UNATTENDED_MS = 600_000;

export class Computations<Call extends CallPolicy, Result> {
  /** The shell removes them, and executes them in order. */
  readonly effects: Effect<Call, Result>[] = [];
  /** The states that no write has overtaken, by key in Latin-1. Callers only read its size. */
  readonly keys = new Map<string, KeyState<Call>>();
  private readonly flights = new Set<Flight<Call>>();
  private readCount = 0;
  private lastClaimId: number;
  private closedAtMs = Infinity;

  /** @param lastClaimId A random number, after which this client numbers its claims. */
  constructor(lastClaimId: number) {
    this.lastClaimId = lastClaimId;
  }

  get isIdle(): boolean {
    return this.readCount === 0 && this.flights.size === 0;
  }

  /** Begins a call. The shell then reads the key, and reports to `onRead` or `onReadFailed`. */
  begin(name: string, call: Call): Caller<Call> {
    let key = this.keys.get(name);
    if (key === undefined) this.keys.set(name, (key = { name, open: new Map(), users: 0, isOvertaken: false }));
    key.users++;
    this.readCount++;
    return newCaller(call, key, false);
  }

  onRead(caller: Caller<Call>, finding: Finding<Result>, nowMs: number): void {
    if (caller.state === 'reading') {
      caller.sinceMs = nowMs;
      if (finding.type === 'value') {
        this.end(caller, { type: 'resolve', call: caller.call, result: finding.result, isOwn: true });
        if (finding.staleTicket !== undefined) this.maybeRefresh(caller, finding.staleTicket, nowMs);
      } else {
        const flight = this.flightOf(caller.key, finding.type === 'ticket' ? finding.ticket : undefined);
        this.join(flight, caller);
        this.advanceCaller(flight, caller, nowMs);
        this.review(flight, nowMs);
      }
    }
    this.endRead(caller);
  }

  /** Handles an error that computing the value would hide. */
  onReadFailed(caller: Caller<Call>, error: unknown): void {
    this.end(caller, { type: 'reject', call: caller.call, error });
    this.endRead(caller);
  }

  onAborted(caller: Caller<Call>, nowMs: number): void {
    const { flight } = caller;
    this.interrupt(caller, flight === undefined ? 'cancelled' : 'aborted');
    if (flight === undefined) return;
    if (flight.callers.size === 0 && !flight.hasTimedOut) {
      // The functions may now fail because of their signals. A result is still stored.
      this.closeToCallers(flight);
      for (const computation of flight.running) this.effects.push({ type: 'abort', computation });
    }
    this.review(flight, nowMs);
  }

  /** Notes that this client is about to write the key. */
  onWrite(name: string): void {
    const key = this.keys.get(name);
    if (key === undefined) return;
    key.isOvertaken = true;
    this.keys.delete(name);
  }

  onPrefixWrite(prefix: string): void {
    for (const name of this.keys.keys()) if (name.startsWith(prefix)) this.onWrite(name);
  }

  onClaimAnswered(claim: Claim<Call>, finding: Finding<Result>, isGranted: boolean, nowMs: number): void {
    const { flight } = claim;
    const isExpected = flight.asked === claim;
    if (isExpected) flight.asked = undefined;
    const isUsed = isExpected && this.followClaim(claim, finding, isGranted, nowMs);
    if (isGranted && !isUsed) this.release(claim);
    this.review(flight, nowMs);
  }

  onComputed(computation: Computation<Call>, result: Result): void {
    const { flight } = computation;
    if (!tryRemove(flight.running, computation)) return;
    flight.winner = computation;
    flight.asked = undefined;
    const { ticket, key } = flight;
    if (ticket === undefined) return this.finish(flight, result, computation.starter);
    this.effects.push({ type: 'store', computation, ticket: key.isOvertaken ? undefined : ticket, result });
    // Their claims last until the value is stored, or another process would start to compute.
    for (const loser of flight.running.splice(0)) this.dropLoser(loser, computation);
  }

  onStored(computation: Computation<Call>, result: Result, outcome: StoreOutcome<Result>, nowMs: number): void {
    const { flight, starter, claim } = computation;
    if (starter.isRefresh && outcome.type !== 'stored') {
      // The value may still be stale, and the next call must not repeat the refresh at once.
      this.resolveAll(flight, result, undefined);
      flight.winner = undefined;
      this.pauseRefresh(flight, claim, nowMs);
      return this.review(flight, nowMs);
    }
    // Storing the value has ended the claim.
    if (outcome.type !== 'stored')
      for (const each of [claim, flight.kept]) this.release(each, outcome.type === 'refused');
    flight.kept = undefined;
    if (outcome.type === 'not-stored' && outcome.newer !== undefined) this.finish(flight, outcome.newer, undefined);
    else this.finish(flight, result, starter);
  }

  onFailed(computation: Computation<Call>, error: unknown, nowMs: number): void {
    const { flight, starter, claim } = computation;
    const isNewest = flight.running.at(-1) === computation;
    if (!tryRemove(flight.running, computation)) return;
    if (starter.isRefresh) {
      this.effects.push({ type: 'refresh-failed', error });
      this.pauseRefresh(flight, claim, nowMs);
    } else this.release(claim);
    // The function of a caller that has aborted may have failed for that reason alone.
    const isShared = isNewest && starter.state === 'computing' && !starter.isRefresh;
    for (const caller of isShared ? [starter, ...waitersOf(flight)] : [starter])
      this.end(caller, { type: 'reject', call: caller.call, error });
    this.advance(flight, nowMs);
  }

  onWake(subject: Caller<Call> | Flight<Call>, nowMs: number): void {
    const dueMs = subject.wakeAtMs;
    subject.wakeAtMs = Infinity;
    if (nowMs < dueMs) return this.wake(subject, dueMs);
    if ('callers' in subject) {
      // A timer of a flight without computations ends a pause, which `review` notices.
      const isOver = subject.running.length > 0 || nowMs >= this.closedAtMs + subject.computeTimeoutMs;
      return isOver && subject.winner === undefined ? this.giveUp(subject) : this.review(subject, nowMs);
    }
    const { flight } = subject;
    if (flight === undefined) return;
    this.advanceCaller(flight, subject, nowMs);
    this.review(flight, nowMs);
  }

  /** Lets the calls in progress finish, for a limited time. No call may begin afterwards. */
  close(nowMs: number): void {
    this.closedAtMs = Math.min(this.closedAtMs, nowMs);
    for (const flight of this.flights) this.review(flight, nowMs);
  }

  private flightOf(key: KeyState<Call>, ticket: Ticket | undefined): Flight<Call> {
    const name = nameOf(ticket);
    let flight = key.open.get(name);
    if (flight === undefined) {
      key.open.set(name, (flight = newFlight(key, ticket)));
      key.users++;
      this.flights.add(flight);
    }
    return flight;
  }

  private join(flight: Flight<Call>, caller: Caller<Call>): void {
    caller.flight?.callers.delete(caller);
    caller.flight = flight;
    caller.state = 'waiting';
    flight.callers.add(caller);
    flight.computeTimeoutMs = Math.max(flight.computeTimeoutMs, caller.call.computeTimeoutMs);
  }

  private maybeRefresh({ key, call }: Caller<Call>, ticket: Ticket, nowMs: number): void {
    if (key.isOvertaken || this.closedAtMs < Infinity) return;
    const flight = this.flightOf(key, ticket);
    const isBusy = (flight.asked ?? flight.winner) !== undefined;
    if (isBusy || nowMs < flight.nextClaimMs || nowMs < admissionOf(flight, call)) return;
    const refresher = newCaller(call, key, true);
    this.join(flight, refresher);
    this.askForClaim(flight, refresher, ticket, nowMs);
    this.review(flight, nowMs);
  }

  /** The claim spares a failing database the attempts of all other processes, but only for the pause. */
  private pauseRefresh(flight: Flight<Call>, claim: Claim<Call> | undefined, nowMs: number): void {
    this.keep(flight, claim);
    flight.nextClaimMs = nowMs + REFRESH_PAUSE_MS;
  }

  private advance(flight: Flight<Call>, nowMs: number): void {
    for (const caller of waitersOf(flight)) this.advanceCaller(flight, caller, nowMs);
    this.review(flight, nowMs);
  }

  /** Lets a waiting caller compute, ask for the claim or fail, or else sets its timer. */
  private advanceCaller(flight: Flight<Call>, caller: Caller<Call>, nowMs: number): void {
    if (caller.state !== 'waiting' || caller.isRefresh) return;
    const { call, sinceMs } = caller;
    const { ticket } = flight;
    const admissionMs = admissionOf(flight, call);
    const deadlineMs = sinceMs + call.maxWaitMs;
    // A caller with a deadline replaces a computation only if that was overdue when it arrived.
    const mayCompute = flight.winner === undefined && (deadlineMs === Infinity || sinceMs >= admissionMs);
    let nextMs = mayCompute ? admissionMs : Infinity;
    if (nowMs >= nextMs) {
      nextMs = sinceMs + AWAITED_CLAIMS * call.computeTimeoutMs;
      if (!call.computeOnce || ticket === undefined || (nowMs >= nextMs && nextMs < deadlineMs))
        return this.start(flight, caller, undefined, nowMs);
      if (flight.asked === undefined && nowMs < deadlineMs) {
        if (nowMs >= flight.nextClaimMs) this.askForClaim(flight, caller, ticket, nowMs);
        else nextMs = Math.min(nextMs, flight.nextClaimMs);
      }
    }
    if (nowMs < deadlineMs) return this.wake(caller, Math.min(nextMs, deadlineMs));
    // The cache has not said in time that anyone else computes.
    if (mayCompute && flight.asked?.asker === caller && !flight.isContested) {
      flight.asked = undefined;
      return this.start(flight, caller, undefined, nowMs);
    }
    flight.hasTimedOut = true;
    this.interrupt(caller, 'deadline');
  }

  private askForClaim(flight: Flight<Call>, asker: Caller<Call>, ticket: Ticket, nowMs: number): void {
    this.keep(flight, undefined);
    flight.asked = { id: ++this.lastClaimId, flight, asker, askedAtMs: nowMs };
    this.effects.push({ type: 'claim', claim: flight.asked, ticket });
  }

  /** Acts on the answer to the claim that a flight awaits. Returns whether a computation has taken the claim. */
  private followClaim(claim: Claim<Call>, finding: Finding<Result>, isGranted: boolean, nowMs: number): boolean {
    const { flight, asker } = claim;
    if (asker.isRefresh) {
      const isCurrent = finding.type === 'ticket' && nameOf(finding.ticket) === nameOf(flight.ticket);
      const isUsed = isGranted && isCurrent && !flight.key.isOvertaken;
      if (isUsed) this.start(flight, asker, claim, nowMs);
      else {
        this.leave(asker);
        this.pauseRefresh(flight, undefined, nowMs);
      }
      this.advance(flight, nowMs);
      return isUsed;
    }
    if (finding.type === 'value') {
      this.finish(flight, finding.result, undefined);
      return false;
    }
    const waiters = waitersOf(flight);
    // Another waiter may have a longer `computeTimeoutMs`, so that it would not compute yet.
    const first = waiters.includes(asker) ? asker : waiters[0];
    if (first === undefined) return false;
    // The answer is a later read for all that wait, so they follow it to its ticket.
    const target = finding.type === 'ticket' ? this.flightOf(flight.key, finding.ticket) : flight;
    if (target !== flight) for (const caller of waiters) this.join(target, caller);
    const isFree = target.winner === undefined && nowMs >= admissionOf(target, first.call);
    const starts = isFree && (isGranted || finding.type === 'unavailable');
    // Other processes must not wait for a result that will not be stored.
    const isUsed = starts && isGranted && !flight.key.isOvertaken;
    if (starts) this.start(target, first, isUsed ? claim : undefined, nowMs);
    else if (finding.type === 'ticket') {
      target.nextClaimMs = claim.askedAtMs + CLAIM_INTERVAL_MS[finding.ticket.type];
      target.isContested = true;
    }
    this.advance(target, nowMs);
    return isUsed;
  }

  private start(flight: Flight<Call>, starter: Caller<Call>, claim: Claim<Call> | undefined, nowMs: number): void {
    const computation = { flight, starter, startedAtMs: nowMs, claim };
    starter.state = 'computing';
    this.wake(starter, Infinity);
    flight.running.push(computation);
    this.effects.push({ type: 'compute', computation });
  }

  private dropLoser(loser: Computation<Call>, winner: Computation<Call>): void {
    this.effects.push({ type: 'abort', computation: loser });
    const { flight, claim } = loser;
    // Only the newest claim can still hold.
    if (claim !== undefined && claim.id > (winner.claim?.id ?? 0)) this.keep(flight, claim);
  }

  /** Replaces the claim that a flight keeps without a computation. */
  private keep(flight: Flight<Call>, claim: Claim<Call> | undefined): void {
    this.release(flight.kept);
    flight.kept = claim;
  }

  private release(claim: Claim<Call> | undefined, isShared = false): void {
    if (claim !== undefined) this.effects.push({ type: 'release', claim, isShared });
  }

  private finish(flight: Flight<Call>, result: Result, owner: Caller<Call> | undefined): void {
    this.resolveAll(flight, result, owner);
    this.remove(flight);
  }

  /** @param owner The caller that gets the result's object itself. */
  private resolveAll(flight: Flight<Call>, result: Result, owner: Caller<Call> | undefined): void {
    for (const caller of flight.callers)
      this.end(caller, { type: 'resolve', call: caller.call, result, isOwn: caller === owner });
  }

  private giveUp(flight: Flight<Call>): void {
    for (const caller of flight.callers) this.interrupt(caller, 'closed');
    this.remove(flight);
  }

  /** Removes a flight that has nothing left to do, or else sets its timer. Call it after each change. */
  private review(flight: Flight<Call>, nowMs: number): void {
    if (!this.flights.has(flight)) return;
    const { running, callers } = flight;
    const closingMs = this.closedAtMs + flight.computeTimeoutMs;
    if (flight.winner !== undefined) return this.wake(flight, Infinity);
    const [oldest] = running;
    if (oldest !== undefined) {
      const unattendedMs = isAwaited(flight) ? Infinity : oldest.startedAtMs + UNATTENDED_MS;
      return this.wake(flight, Math.min(closingMs, unattendedMs));
    }
    if (callers.size > 0) return this.wake(flight, closingMs);
    const isPausing = flight.ticket?.type === 'version' && nowMs < flight.nextClaimMs && closingMs === Infinity;
    if (isPausing) this.wake(flight, flight.nextClaimMs);
    else this.remove(flight);
  }

  private remove(flight: Flight<Call>): void {
    if (!this.flights.delete(flight)) return;
    for (const computation of flight.running.splice(0)) {
      this.effects.push({ type: 'abort', computation });
      this.release(computation.claim);
    }
    this.keep(flight, undefined);
    flight.asked = undefined;
    this.wake(flight, Infinity);
    this.closeToCallers(flight);
    this.leaveKey(flight.key);
  }

  private closeToCallers(flight: Flight<Call>): void {
    const { open } = flight.key;
    const name = nameOf(flight.ticket);
    if (open.get(name) === flight) open.delete(name);
  }

  private interrupt(caller: Caller<Call>, reason: Interruption): void {
    this.end(caller, { type: 'interrupt', call: caller.call, reason });
  }

  private end(caller: Caller<Call>, answer: Effect<Call, Result>): void {
    if (caller.state !== 'ended' && !caller.isRefresh) this.effects.push(answer);
    this.leave(caller);
  }

  private leave(caller: Caller<Call>): void {
    caller.flight?.callers.delete(caller);
    caller.flight = undefined;
    caller.state = 'ended';
    this.wake(caller, Infinity);
  }

  private endRead({ key }: Caller<Call>): void {
    this.readCount--;
    this.leaveKey(key);
  }

  private leaveKey(key: KeyState<Call>): void {
    if (--key.users === 0 && !key.isOvertaken) this.keys.delete(key.name);
  }

  private wake(subject: Caller<Call> | Flight<Call>, atMs: number): void {
    if (subject.wakeAtMs === atMs) return;
    subject.wakeAtMs = atMs;
    this.effects.push({ type: 'wake', subject, atMs });
  }
}

/** Returns the time from which a flight admits a computation of this call. */
function admissionOf<Call>({ running }: Flight<Call>, { computeTimeoutMs }: CallPolicy): number {
  return (running.at(-1)?.startedAtMs ?? -Infinity) + computeTimeoutMs;
}

function waitersOf<Call>({ callers }: Flight<Call>): Caller<Call>[] {
  return [...callers].filter(({ state, isRefresh }) => state === 'waiting' && !isRefresh);
}

function isAwaited<Call>({ callers }: Flight<Call>): boolean {
  for (const { isRefresh } of callers) if (!isRefresh) return true;
  return false;
}

function tryRemove<Item>(items: Item[], item: Item): boolean {
  const at = items.indexOf(item);
  if (at !== -1) items.splice(at, 1);
  return at !== -1;
}
