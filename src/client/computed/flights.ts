/** Defines the state and the effects of the rules in computations.ts. The module is pure. */
import type { Condition } from '../../protocol/requests.js';

/** What a read has found instead of a fresh value. It is the condition on which a computed value is stored. */
export type Ticket = Extract<Condition, { readonly type: 'absent' | 'version' }>;

/** What the rules know of a call's options. */
export interface CallPolicy {
  readonly computeOnce: boolean;
  readonly computeTimeoutMs: number;
  /** How long the call waits for others before it fails, or Infinity if it computes instead. */
  readonly maxWaitMs: number;
}

/** The calls and flights of a key between two writes of this client. */
export interface KeyState<Call> {
  readonly name: string;
  /** The flights that may be joined, by `nameOf` their ticket. */
  readonly open: Map<string, Flight<Call>>;
  /** The number of its reads in progress and its flights. */
  users: number;
  /** Whether this client has since written the key or changed its cluster, which voids all tickets. */
  isOvertaken: boolean;
}

export interface Caller<Call> {
  readonly call: Call;
  readonly key: KeyState<Call>;
  /** A refresh continues a call that has been answered with the stale value. */
  readonly isRefresh: boolean;
  state: 'reading' | 'waiting' | 'computing' | 'ended';
  flight: Flight<Call> | undefined;
  /** When its read ended. */
  sinceMs: number;
  wakeAtMs: number;
}

export interface Computation<Call> {
  readonly flight: Flight<Call>;
  /** The caller whose function runs. */
  readonly starter: Caller<Call>;
  readonly startedAtMs: number;
  readonly claim: Claim<Call> | undefined;
}

export interface Claim<Call> {
  readonly id: number;
  /** The flight and the caller that have asked for it. */
  readonly flight: Flight<Call>;
  readonly asker: Caller<Call>;
  readonly askedAtMs: number;
}

/** The callers and computations of one ticket. */
export interface Flight<Call> {
  readonly key: KeyState<Call>;
  /** Undefined if the cache could not be read. */
  readonly ticket: Ticket | undefined;
  /** In the order of their arrival. */
  readonly callers: Set<Caller<Call>>;
  /** The computations in progress, oldest first. Each began after `ticket` was read. */
  readonly running: Computation<Call>[];
  /** The computation whose result is being stored. */
  winner: Computation<Call> | undefined;
  /** The claim that has been asked for and not yet answered. */
  asked: Claim<Call> | undefined;
  /** The earliest time to ask for a claim. */
  nextClaimMs: number;
  /** Whether a claim has been answered without letting anyone compute. Until then, an answer is due by the deadline. */
  isContested: boolean;
  /** A claim that outlasts its computation: that of a failed refresh during the pause, or of a loser during the store. */
  kept: Claim<Call> | undefined;
  /** Whether a caller has left at its deadline, so that not all callers can abort. */
  hasTimedOut: boolean;
  /** The longest `computeTimeoutMs` of its callers. */
  computeTimeoutMs: number;
  wakeAtMs: number;
}

/** What a read or a request for a claim has found. */
export type Finding<Result> =
  | { readonly type: 'value'; readonly result: Result; readonly staleTicket?: Ticket }
  | { readonly type: 'ticket'; readonly ticket: Ticket }
  | { readonly type: 'unavailable' };

export type StoreOutcome<Result> =
  | { readonly type: 'stored' }
  /** The cache will not take this value, and probably not that of another process either. */
  | { readonly type: 'refused' }
  /** `newer` is the value that the key has instead. */
  | { readonly type: 'not-stored'; readonly newer?: Result | undefined };

/** Why the rules end a call without a value. */
export type Interruption = 'cancelled' | 'aborted' | 'deadline' | 'closed';

export type Effect<Call, Result> =
  /** Runs the starter's function, encodes its value, and reports to `onComputed` or `onFailed`. */
  | { readonly type: 'compute'; readonly computation: Computation<Call> }
  /** Fires the computation's signal. */
  | { readonly type: 'abort'; readonly computation: Computation<Call> }
  /** Reports to `onStored`. Without a ticket, it only looks for a newer value. */
  | {
      readonly type: 'store';
      readonly computation: Computation<Call>;
      readonly ticket: Ticket | undefined;
      readonly result: Result;
    }
  /** Reports to `onClaimAnswered`. */
  | { readonly type: 'claim'; readonly claim: Claim<Call>; readonly ticket: Ticket }
  | { readonly type: 'release'; readonly claim: Claim<Call>; readonly isShared: boolean }
  /** `isOwn` says that the call gets the result's object itself, and not a copy. */
  | { readonly type: 'resolve'; readonly call: Call; readonly result: Result; readonly isOwn: boolean }
  | { readonly type: 'reject'; readonly call: Call; readonly error: unknown }
  | { readonly type: 'interrupt'; readonly call: Call; readonly reason: Interruption }
  | { readonly type: 'refresh-failed'; readonly error: unknown }
  /** Replaces the subject's timer, which reports to `onWake`. Infinity cancels it. */
  | { readonly type: 'wake'; readonly subject: Caller<Call> | Flight<Call>; readonly atMs: number };

export function nameOf(ticket: Ticket | undefined): string {
  if (ticket === undefined) return 'unavailable';
  return ticket.type === 'absent' ? `miss ${ticket.miss}` : `version ${ticket.version}`;
}

export function newFlight<Call>(key: KeyState<Call>, ticket: Ticket | undefined): Flight<Call> {
  return {
    key,
    ticket,
    callers: new Set(),
    running: [],
    winner: undefined,
    asked: undefined,
    nextClaimMs: -Infinity,
    isContested: false,
    kept: undefined,
    hasTimedOut: false,
    computeTimeoutMs: 0,
    wakeAtMs: Infinity,
  };
}

export function newCaller<Call>(call: Call, key: KeyState<Call>, isRefresh: boolean): Caller<Call> {
  return { call, key, isRefresh, state: 'reading', flight: undefined, sinceMs: 0, wakeAtMs: Infinity };
}
