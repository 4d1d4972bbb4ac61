/** Runs a staged program in time slices, in either mode, until one run has had all its data. */
import { assert } from '../../base/assert.js';
import { toLatin1 } from '../../base/bytes.js';
import { forEachPaced } from '../../base/paced.js';
import { Prng } from '../../base/prng.js';
import { inSlices } from '../../base/scheduling/slices.js';
import { isInDatabase } from '../../protocol/databases.js';
import { fieldsIn } from '../../protocol/fields.js';
import type { RemoteKeys } from '../../core/store/overlay/overlay-key.js';
import { isStorableKey } from '../../protocol/request-checks.js';
import { ALWAYS, NO_EXPIRY, type KeyRequest, type Script, replacement } from '../../protocol/requests.js';
import type { ScriptEngine, StagedProgram, StagedResult } from '../../core/store/scripts.js';
import type { BatchEffects, StoredKey } from '../../core/store/staged/plan-batch.js';
import type { ExecutionClaim } from './execution-claim.js';
import { Conflict, type KeySource } from './key-source.js';
import { MeteredKeys } from './metered-keys.js';
import type { StagedKey } from './staged-key.js';

/** A time slice costs about as much as fetching this many bytes. */
const SLICE_BYTES = 128 * 1024;
/** A run that has guessed continues while it finds more to fetch, but a wrong guess may have put it in an endless loop. */
const MAX_IDLE_SLICES = 16;
const WAITS_FACTOR = 4;
/** The approximate size of a record's header and index entry. */
const KEY_OVERHEAD_BYTES = 24;

export interface StagedRunDeps {
  readonly engine: Pick<ScriptEngine, 'openStaged'>;
  readonly source: KeySource;
  readonly claim: Pick<ExecutionClaim, 'onUsage'>;
  readonly script: Script;
  readonly declared: readonly Uint8Array[];
  /** Makes random choices the same in each run. */
  readonly seed: number;
  readonly wallMs: () => number;
  /** See `copyHorizonMs`. */
  readonly horizonMs: number;
  /** See `ScriptEngine.run`. */
  readonly waitedMs?: number;
}

export interface StagedOutcome extends StagedResult, Pick<BatchEffects, 'stored'> {}

/** Rejects with a Conflict, KeyReserved or a DcacheError, and has then had no effect. */
export async function runStaged(deps: StagedRunDeps): Promise<StagedOutcome> {
  const { source, declared, horizonMs } = deps;
  const keys = new MeteredKeys(source, deps.claim);
  await inSlices(
    forEachPaced(declared, (key) => isStorableKey(key) && keys.want(key)),
    source,
  );
  await keys.fetch();
  const nowMs = deps.wallMs();
  const program = deps.engine.openStaged(deps.script, declared, deps.waitedMs);
  const waits = { allowance: 0, left: 0 };
  const run = async (): Promise<StagedResult | undefined> => {
    const result = await runOnce(deps, program, keys, nowMs, waits);
    if (keys.hasMisses) await keys.fetch();
    if (await inSlices(keys.databases.hasLostKeys(), source)) keys.isRunInvalid = true;
    return result;
  };
  const beforeRetry = (): Promise<void> => {
    if (program.resultIfKilled() !== undefined) throw new Conflict();
    if (waits.left <= 0) waits.allowance = WAITS_FACTOR * Math.max(1, waits.allowance);
    waits.left = waits.allowance;
    return source.pause();
  };
  try {
    const running = keys.runUntilValid(run, () => keys.fetch(), beforeRetry);
    // A kill has been acknowledged, so it holds even if the run has ended or failed since.
    const outcome = await running.catch((error: unknown) => {
      if (program.resultIfKilled() === undefined) throw error;
      return undefined;
    });
    const result = program.resultIfKilled() ?? outcome;
    assert(result !== undefined, 'a valid run has a result');
    const copiesUntilMs = horizonMs > 0 ? deps.wallMs() + horizonMs : 0;
    const stored = (name: string): StoredKey | undefined => {
      const known = keys.find(name);
      const isCleared = known !== undefined && result.cleared.some((each) => isInDatabase(known.key, each));
      return isCleared ? undefined : storedKey(known, copiesUntilMs);
    };
    return { ...result, stored };
  } finally {
    program.release();
  }
}

/** Returns what an entry of `StagedResult.growth` adds to the size of a store. */
export function withKeyOverhead(growthBytes: number): number {
  return growthBytes + Math.max(-KEY_OVERHEAD_BYTES, Math.min(KEY_OVERHEAD_BYTES, 2 * growthBytes));
}

/**
 * Returns undefined if the run has turned out invalid before its end.
 * @param waits How often it may wait for the keys of a command instead of guessing.
 */
async function runOnce(
  { source, seed }: StagedRunDeps,
  program: StagedProgram,
  keys: MeteredKeys,
  nowMs: number,
  waits: { left: number },
): Promise<StagedResult | undefined> {
  const prng = new Prng(seed);
  const isGuessing = (): boolean => keys.hasGuessed || keys.isRunInvalid;
  const remote: RemoteKeys = {
    random: () => prng.uint32() / 2 ** 32,
    isGuessing,
    areColocated: (a, b) => source.areColocated(a, b),
    skewOf: (key) => source.skewOf(key),
    // Clients may be blocked on a missing key. Asking its wait queue afterwards costs less than another run.
    consumersOf: (key) => keys.find(toLatin1(key))?.snapshot.consumers ?? 1,
    reservedMs: (key) => keys.find(toLatin1(key))?.snapshot.reservedMs,
    prefetch: (key) => waits.left > 0 && !isGuessing() && keys.prefetch(key),
    databases: keys.databases,
    onUsage: (bytes) => (keys.runBytes = bytes),
  };
  const slices = program.run(keys.beginRun(), nowMs, remote);
  for (let idleSlices = 0; ;) {
    const { missCount } = keys;
    const { value: result } = slices.next();
    // A run that has ended only gets closer to releasing its memory.
    if (result === undefined) keys.checkUsage();
    const isWaiting = keys.hasMisses && !isGuessing();
    if (isWaiting) waits.left--;
    else keys.costBytes += SLICE_BYTES;
    if (result !== undefined) return result;
    idleSlices = isGuessing() && keys.missCount === missCount ? idleSlices + 1 : 0;
    if (!isWaiting && idleSlices < MAX_IDLE_SLICES) {
      await source.pause();
      continue;
    }
    await keys.fetch();
    if (keys.isRunInvalid) return undefined;
  }
}

function storedKey(known: StagedKey | undefined, copiesUntilMs: number): StoredKey | undefined {
  if (known === undefined) return undefined;
  const { key } = known;
  const { version, expiresAtMs, valueBytes, of, as, content, isWhole } = known.snapshot;
  const recreate = (): readonly KeyRequest[] =>
    of === undefined
      ? [replacement(key, content, NO_EXPIRY, as)]
      : [
          { type: 'delete', key, condition: ALWAYS },
          { type: 'change-hash', key, change: { type: 'set', fields: fieldsIn(content), of } },
        ];
  // An edit would do nothing to the copy of a hash whose fields have all expired.
  const isCopied = isWhole && (expiresAtMs ?? Infinity) <= copiesUntilMs && (of === undefined || content.length > 0);
  return { key, version, expiresAtMs, valueBytes, recreate: isCopied ? recreate : undefined };
}
