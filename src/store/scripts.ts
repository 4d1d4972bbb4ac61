/** Scripts as those know them who decide requests. What they are written in is the business of redis/scripts/. */
import type { ReadKey } from './overlay/transaction-overlay.js';
import { concatBytes } from '../base/bytes.js';
import { DcacheError } from '../base/errors.js';
import type { KeyEvent, KeyRequest, KvRequest, Script, SeenKey } from './requests.js';

export type ScriptedTransaction = Extract<KvRequest, { readonly type: 'transaction' }> & { readonly script: Script };

export function isScripted(request: KvRequest): request is ScriptedTransaction {
  return request.type === 'transaction' && request.script !== undefined;
}

/** Stands before the program of a script that is to run in turns. From cluster version 5 on. */
const LONG_SIGN = 129;

export function asLongProgram(program: Uint8Array): Uint8Array {
  return concatBytes([Uint8Array.of(LONG_SIGN), program]);
}

export function isLongScript(request: KvRequest): boolean {
  return isScripted(request) && request.script.program[0] === LONG_SIGN;
}

/** Of a node that was put together without them. */
export function noScripts(): DcacheError {
  return new DcacheError('INVALID_ARGUMENT', 'this node cannot run scripts');
}

export interface ScriptAnswer {
  /** For the client. */
  readonly encodedReply: Uint8Array;
  /** What it has done, for those who listen; left out while nobody does. */
  readonly events?: readonly KeyEvent[];
  /** The script has passed its bounds, and nothing of it may remain: what has run since `begin` has to run again without it. */
  readonly isStopped: boolean;
  /** Its writes are those of a consumer, and may use the memory reserve. From cluster version 7 on. */
  readonly mayUseReserve?: true;
}

/** A script has come to a key that it has built and that is not at hand yet. Nothing of it has happened; it runs again when the key is. */
export class KeyNeeded extends Error {
  readonly key: Uint8Array;
  /** What was asked of it. */
  readonly part: KeyRequest;

  constructor(key: Uint8Array, part: KeyRequest = { type: 'inspect', key }) {
    super('a script needs a key that is not available locally');
    this.key = key;
    this.part = part;
  }
}

/**
 * Is asked for each key that a script uses and has not declared. False: it lies elsewhere. Throws KeyNeeded.
 * @param key as the store has it
 */
export type BuiltKeys = (key: Uint8Array) => boolean;

/** A script that goes through so much that it takes many turns, on a draft of its own (docs/internals/replication.md, I27). */
export interface LongScript {
  /** Works for a few milliseconds. Undefined: there is more to do. Throws KeyNeeded. */
  step(): ScriptAnswer | undefined;
  /** A key has changed since the script has looked at it: it has to begin anew. */
  readonly isOvertaken: boolean;
  /** What it has done. It holds as long as it is not overtaken: `unchanged` has only what time and eviction could spoil. */
  effects(): { readonly unchanged: readonly SeenKey[]; readonly requests: readonly KeyRequest[] };
  /** To be called whatever has become of it. */
  end(): void;
}

/** Runs scripts, one at a time, on a private copy of their keys. */
export interface ScriptEngine {
  /** A new copy. @param read what is there now. @param nowMs the time for all that follows. @param isHere left out: all keys are. @param knowsCollections as the store's `MemoryRules` say */
  begin(read: ReadKey, nowMs: number, isHere?: BuiltKeys, knowsCollections?: boolean): void;
  /** Does not throw for what is in a script, but for KeyNeeded. @param keys gets of those that it has declared */
  run(script: Script, keys: readonly KeyRequest[]): ScriptAnswer;
  /** As `begin` and `run`, beside whatever else runs here. */
  beginLong(request: ScriptedTransaction, read: ReadKey, nowMs: number, isHere?: BuiltKeys): LongScript;
  /** Why it is no script; undefined if it is. */
  faultOf(text: Uint8Array): string | undefined;
  /** Keys that scripts since `begin` have looked at, as they were then. */
  readonly seen: readonly SeenKey[];
  /** What they have done, all together. */
  changes(): readonly KeyRequest[];
}
