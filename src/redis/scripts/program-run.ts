/**
 * Holds the state of one run of a program that is the same on every route: its memory claim and
 * events. The routes add their limits (script-runner.ts, staged-run.ts).
 */
import { NO_ITEMS } from '../../base/short-lists.js';
import { MalformedBytes } from '../../base/byte-reader.js';
import { internalFailure } from '../../base/errors.js';
import type { Features } from '../../base/features.js';
import type { Paced } from '../../base/paced.js';
import { UndecodableValue } from '../../core/compression/undecodable-value.js';
import { nameOf } from '../../protocol/databases.js';
import type { TransactionOverlay } from '../../core/store/overlay/transaction-overlay.js';
import type { KeyEvent } from '../../protocol/requests.js';
import { KeyNeeded, type ScriptReply } from '../../core/store/scripts.js';
import type { KeyWatch } from '../../core/store/watch/key-watch.js';
import { KeyReserved, mustWait } from '../../core/store/watch/reservations.js';
import { type Command, CommandError } from '../definition/command.js';
import type { DeclaredKeys } from '../executor/declared-keys.js';
import type { ExecutorDeps } from '../executor/executor.js';
import type { Meter } from '../executor/meter.js';
import { MemoryClaim } from '../executor/memory-claim.js';
import { ProgramLookups } from '../executor/program-lookups.js';
import type { ClientScope } from '../program/client-scope.js';
import { lookupsHeader, withLookups } from '../program/lookup-report.js';
import { type Program, textOf, TOO_LARGE_FOR_STEP } from '../program/program.js';
import type { KnownSubscribers, PublishedMessage } from '../program/published.js';
import { onlyPushes, withWokenKeys } from '../program/woken-keys.js';
import { errorText } from './lua-replies.js';
import type { ScriptLog } from './redis-library.js';
import type { InternalErrors } from '../../service/containment/internal-errors.js';

/** What all programs on a node share. */
export interface EngineDeps {
  /** The commands that programs may call. */
  readonly table: ReadonlyMap<string, Command>;
  readonly log: ScriptLog;
  readonly errors: InternalErrors;
  /** The subscribers to key changes on this node. */
  readonly watch: KeyWatch | undefined;
  readonly subscribers: KnownSubscribers | undefined;
  /** Returns the ID from which the stores derive their hash. A wrong one only makes large writes slower. */
  readonly clusterId: () => string;
  readonly isExpiryPaused: () => boolean;
  readonly features: () => Features;
  /** Compiles a large script for later runs in one step, if it fits their cache. */
  precompile(source: string): Paced<void>;
}

/** The keys and permissions of a script or command list. */
export interface Access {
  readonly declared: DeclaredKeys;
  readonly readsOnly: boolean;
}

export const TOO_LARGE: ScriptReply = { encodedReply: TOO_LARGE_FOR_STEP, isStopped: true };

/** Stops a batch in which a program would see what an earlier one has pushed for blocked clients. */
class BatchMustSplit extends Error {}

export class ProgramRun {
  readonly overlay: TransactionOverlay;
  /** Set for a staged program that may use the whole keyspace. */
  client: ClientScope | undefined;
  /** Undefined while there are no subscribers. */
  private readonly events: KeyEvent[] | undefined;
  private readonly engine: EngineDeps;
  private readonly claim = new MemoryClaim();
  private readonly lookups = new ProgramLookups();
  /** The key lists of the running script, set once it has called KEYS. */
  /** The keys to which the program has pushed while clients are blocked on them. */
  private woken: Set<Uint8Array> | undefined;
  private readonly waitedMs: number;
  /** The number of the last program of earlier requests on the overlay. */
  private readonly lastPriorProgram: number;

  /** @param waitedMs See `ScriptEngine.run`. */
  constructor(engine: EngineDeps, overlay: TransactionOverlay, waitedMs = Infinity) {
    this.waitedMs = waitedMs;
    this.lastPriorProgram = overlay.script;
    this.engine = engine;
    this.overlay = overlay;
    this.events = engine.watch?.wantsEvents === true ? [] : undefined;
    overlay.onPushed = (key) => this.onPushed(key);
    overlay.beginRequest();
  }

  private onPushed(key: Uint8Array): void {
    const { overlay } = this;
    if (((overlay.remote ?? this.engine.watch)?.consumersOf(key) ?? 0) === 0) return;
    (this.woken ??= new Set()).add(key);
    const name = textOf(key);
    if (overlay.wokenBy?.has(name) !== true) (overlay.wokenBy ??= new Map()).set(name, overlay.script);
  }

  /**
   * Aborts the program if the command has used elements that belong to blocked clients (I56).
   * @param isSingle Whether the command is the whole program, and so may be that of a blocked client.
   * @throws KeyReserved
   */
  private checkReservation(command: Command, key: Uint8Array, isSingle: boolean): void {
    const { remote, wokenBy, script } = this.overlay;
    const pusher = wokenBy?.get(textOf(key)) ?? script;
    const reservedMs = pusher < script ? Infinity : (remote ?? this.engine.watch)?.reservedMs?.(key);
    if (!mustWait(reservedMs, this.waitedMs) || onlyPushes(command)) return;
    if (isSingle && command.flags.includes('blocking')) return;
    throw pusher < script && pusher > this.lastPriorProgram ? new BatchMustSplit() : new KeyReserved(key);
  }

  /** @param count The number of commands in the list. */
  listDeps({ declared, readsOnly }: Access, meter: Meter, count: number): ExecutorDeps {
    return {
      table: this.engine.table,
      overlay: this.overlay,
      declared,
      scope: undefined,
      client: this.client,
      isReadOnly: readsOnly,
      published: undefined,
      subscribers: undefined,
      events: this.events,
      lookups: this.lookups,
      onWrite: this.claim.forList(),
      onKeyUsed: (command, key) => this.checkReservation(command, key, count === 1),
      meter,
    };
  }

  /** @param flags The flags of the script's shebang or of the function. */
  scriptDeps(
    { scope, mayPublish }: Program,
    flags: readonly string[] | undefined,
    { declared, readsOnly }: Access,
    meter: Meter,
    published: PublishedMessage[],
  ): ExecutorDeps {
    if (scope !== undefined) this.lookups.mayReportStates = this.engine.features().reportedReads;
    return {
      table: this.engine.table,
      overlay: this.overlay,
      declared,
      scope: scope && { database: scope.database, isCluster: scope.isCluster, prefixes: scope.prefixes },
      client: this.client,
      isReadOnly: readsOnly || flags?.includes('no-writes') === true,
      published: mayPublish === true ? published : undefined,
      subscribers: this.engine.subscribers,
      events: this.events,
      lookups: this.lookups,
      onWrite: this.claim.forScript(flags),
      onKeyUsed: (command, key) => this.checkReservation(command, key, false),
      meter,
    };
  }

  /** Returns the report of the lookups so far, for a result that `finishReply` would take too long to copy. */
  lookupsHeader(): Uint8Array {
    return lookupsHeader(this.lookups);
  }

  /**
   * Completes the answer to the request.
   * @param hasHeader Whether the result begins with `lookupsHeader`.
   */
  finishReply(answer: ScriptReply, hasHeader = false): ScriptReply {
    const { encodedReply: result, isStopped } = answer;
    const { events, woken } = this;
    const needsHeader = !hasHeader && !isStopped;
    const counted = needsHeader ? withLookups(result, this.lookups) : result;
    const encodedReply = woken === undefined || isStopped ? counted : withWokenKeys(counted, woken);
    if (!this.claim.mayUseReserve) return { encodedReply, isStopped, events };
    return { encodedReply, isStopped, events, mayUseReserve: true };
  }

  /**
   * Returns the answer for an error other than an exceeded limit.
   * @throws KeyNeeded
   */
  failure(error: unknown): ScriptReply {
    if (error instanceof KeyNeeded) throw error;
    if (error instanceof BatchMustSplit) return abortedResult('the programs must be sent one by one');
    if (error instanceof MalformedBytes) return abortedResult(`the script cannot be read: ${error.message}`);
    if (error instanceof CommandError || error instanceof UndecodableValue) return abortedResult(error.message);
    if (error instanceof RangeError) return abortedResult('the script takes too much memory and was stopped');
    // I163: a program changes only its overlay. Guessed values may be inconsistent, and the run is then discarded.
    if (this.overlay.remote?.isGuessing() !== true) this.engine.errors.onRequestError(error);
    return stoppedResult(`ERR ${internalFailure(false).message}`);
  }
}

export function abortedResult(reason: string, hint?: string): ScriptReply {
  return stoppedResult(`ERR ${reason}; nothing was changed${hint === undefined ? '' : `. ${hint}`}`);
}

function stoppedResult(error: string): ScriptReply {
  return { encodedReply: Buffer.from(errorText(error), 'latin1'), isStopped: true };
}

/** Returns the name of a stored key as a script sees it. */
export function keyText(key: Uint8Array): string {
  return textOf(nameOf(key));
}

/** Completes KEYS with the declared keys that cannot be stored. */
export function withUnstorable(names: string[], { scope }: Program): string[] {
  for (const { index, name } of scope?.unstorable ?? NO_ITEMS) names.splice(index, 0, textOf(name));
  return names;
}
