/**
 * This module is the script engine's interface to the executors. The script language is implemented in redis/scripts/.
 */
import { DcacheError } from '../../base/errors.js';
import type { Paced } from '../../base/paced.js';
import type { RequestOfType } from './keyspace.js';
import type { ReadKey, RemoteKeys } from './overlay/overlay-key.js';
import type { KeyEvent, KeyRequest, KvRequest, Script, SeenKey } from '../../protocol/requests.js';
import type { ScriptedTransaction } from '../../protocol/programs.js';

/** A request that may be answered on the fast path, if it only reads. */
export type FastRequest = Extract<KvRequest, { readonly type: 'get' | 'inspect' }> | ScriptedTransaction;

/** Returns the error of a node that was assembled without a script engine. */
export function noScripts(): DcacheError {
  return new DcacheError('INVALID_ARGUMENT', 'this node cannot run scripts');
}

export interface ScriptReply {
  /** The reply for the client. */
  readonly encodedReply: Uint8Array;
  /** The script's keyspace events. They are omitted while there are no subscribers. */
  readonly events?: readonly KeyEvent[] | undefined;
  /**
   * Whether the script exceeded its limits. None of its effects may remain, so everything since `begin` must run again
   * without it.
   */
  readonly isStopped: boolean;
  /**
   * Marks the script's writes as those of a consumer, which may use the memory reserve. It is used from cluster version
   * 7 on.
   */
  readonly mayUseReserve?: true;
}

/**
 * Signals that a script has accessed a dynamically built key that is not available yet. The script has had no effect,
 * and runs again once the key is available.
 */
export class KeyNeeded extends Error {
  readonly key: Uint8Array;
  /** The request that was made on the key. */
  readonly part: KeyRequest;

  constructor(key: Uint8Array, part: KeyRequest = { type: 'inspect', key }) {
    super('a script needs a key that is not available locally');
    this.key = key;
    this.part = part;
  }
}

export interface StagedResult extends ScriptReply {
  /** The effects, as the overlay returns them for remote keys. A stopped program has none. */
  readonly writes: readonly KeyRequest[];
  /** The databases, or ALL_DATABASES, that are flushed before those effects. */
  readonly cleared: readonly number[];
  /** By how many bytes each written key grows, with its name. It is negative for a key that shrinks or is deleted. */
  readonly growth: Iterable<{ readonly key: Uint8Array; readonly bytes: number }>;
}

/** A program that runs as a staged batch (docs/internals/staged-batches.md), beside other programs. */
export interface StagedProgram {
  /**
   * Runs the program on a new overlay, and yields every few milliseconds. A run may be abandoned at any pause, and
   * followed by another. Its pauses depend only on the work done, so that a simulation can be repeated.
   * @throws KeyNeeded if `read` does.
   */
  run(read: ReadKey, nowMs: number, remote: RemoteKeys): Paced<StagedResult>;
  /** Returns the result that replaces that of any run, once the program has been killed. */
  resultIfKilled(): StagedResult | undefined;
  /** Releases the program, which can no longer be killed. Call it whatever the outcome. */
  release(): void;
}

export type ScriptKind = 'script' | 'function';

/** The result of a lone command that has run without an overlay. */
export interface SingleCommandResult {
  readonly encodedReply: Uint8Array;
  /** The one write that it comes down to, which must be executed in the same event-loop iteration. */
  readonly write: RequestOfType<'change-hash' | 'set'> | undefined;
  readonly events: readonly KeyEvent[] | undefined;
}

/** Runs scripts, one at a time, on a private copy of their keys. */
export interface ScriptEngine {
  /**
   * Starts a new private copy.
   * @param read Reads the current state of a key.
   * @param nowMs The time for all subsequent scripts.
   * @param supportsCollections The value in the store's `MemoryRules`.
   */
  begin(read: ReadKey, nowMs: number, supportsCollections: boolean, remote?: RemoteKeys): void;
  /**
   * Runs a script. Nothing in the script makes it throw, except KeyNeeded.
   * @param keys Gets of the keys that the script has declared.
   * @param waitedMs How long it has waited for reserved keys. If it is omitted, reservations are ignored.
   */
  run(script: Script, keys: readonly KeyRequest[], waitedMs?: number): ScriptReply;
  /**
   * The fast path for a program of small commands on one collection. It needs no `begin`, and changes nothing.
   * Returns undefined for any other program.
   * @throws KeyNeeded
   */
  runSingle(request: ScriptedTransaction, read: ReadKey, nowMs: number): SingleCommandResult | undefined;
  /** @param script The program and its declared keys are the result of `splitStagedProgram`. */
  openStaged(script: Script, keys: readonly Uint8Array[], waitedMs?: number): StagedProgram;
  /** Returns the name of the program's command, which is one of a fixed set. */
  commandOf(script: Script): string;
  /** Returns whether the program consists only of MSETs, or also of DELs and UNLINKs. Undefined means any other program. */
  replacementsOf(script: Script): 'sets' | 'deletes' | undefined;
  /** Stops the staged programs on this node that run a script of this kind, and returns whether there were any. */
  kill(kind: ScriptKind): boolean;
  /** Returns why the text is not a valid script, or undefined if it is. */
  compileErrorOf(text: Uint8Array): Paced<string | undefined>;
  /** The keys that scripts have accessed since `begin`, in their state at that time. */
  readonly seen: readonly SeenKey[];
  /** Returns the combined changes of those scripts. */
  changes(): readonly KeyRequest[];
}
