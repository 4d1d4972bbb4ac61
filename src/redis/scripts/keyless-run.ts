/**
 * Runs a script that declares no keys on the node that was asked, until it first uses one. That key determines where the
 * script is restarted.
 */
import { LIMITS } from '../../base/limits.js';
import { inSlices } from '../../base/scheduling/slices.js';
import type { ReadKey, RemoteKeys } from '../../core/store/overlay/overlay-key.js';
import type { Script } from '../../protocol/requests.js';
import { KeyNeeded, type ScriptReply, type ScriptEngine } from '../../core/store/scripts.js';
import { isTooLargeResult } from '../program/program.js';

/** The script's answer, or the first key that it has used. */
export type KeylessOutcome = ScriptReply | Uint8Array;

const STOP_AT_KEY: ReadKey = ({ key }) => {
  throw new KeyNeeded(key);
};

const NO_KEYS: RemoteKeys = {
  random: Math.random,
  isGuessing: () => false,
  areColocated: () => true,
  skewOf: () => 0,
  consumersOf: () => 0,
};

/** Runs the script in one step. Returns undefined if it needs `runKeylessSliced`. */
export function tryRunKeyless(engine: ScriptEngine, script: Script): KeylessOutcome | undefined {
  if (script.program.length > LIMITS.maxTransactionBytes) return undefined;
  engine.begin(STOP_AT_KEY, Date.now(), true);
  try {
    const answer = engine.run(script, []);
    return isTooLargeResult(answer.encodedReply) ? undefined : answer;
  } catch (error) {
    return keyOf(error);
  }
}

export function runKeylessSliced(engine: ScriptEngine, script: Script): Promise<KeylessOutcome> {
  const program = engine.openStaged(script, []);
  return inSlices(program.run(STOP_AT_KEY, Date.now(), NO_KEYS))
    .catch(keyOf)
    .finally(() => program.release());
}

function keyOf(error: unknown): Uint8Array {
  if (error instanceof KeyNeeded) return error.key;
  throw error;
}
