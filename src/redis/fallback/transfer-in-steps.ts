/**
 * Copies or moves a key without a transaction. The value is copied first, and the source is then deleted if it has not
 * changed since. A crash in between leaves both keys, never neither.
 */
import { asDcacheError, DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { inSlices } from '../../base/scheduling/slices.js';
import type { Collection } from '../../protocol/collection.js';
import { eachFieldIn, type Field } from '../../protocol/fields.js';
import { ALWAYS, type Condition, type SeenKey } from '../../protocol/requests.js';
import type { Ask, KvAnswer } from '../../service/ask.js';
import { readInPages, TEMP_KEY_MARKER } from '../../service/whole-collections.js';
import { CommandError, lifetimeUntil } from '../definition/command.js';
import { joined } from '../resp/large-replies.js';
import { putCollection } from './put-collection.js';
import type { DocumentKind } from '../../protocol/data-types.js';

export interface KeyTransfer {
  /** The source and target keys, in the form that the store uses. */
  readonly from: Buffer;
  readonly to: Buffer;
  /** Whether the source is deleted. */
  readonly moves: boolean;
  /** Whether an existing target is overwritten. */
  readonly replaces: boolean;
}

export type TransferOutcome = 'done' | 'occupied' | 'missing';

/** The maximum number of attempts for a value that other clients keep changing. */
const MAX_ATTEMPTS = 1_000;
const BYTES_PER_ATTEMPT = 16 * 1024;

/**
 * Copies the value, and then deletes the source.
 * @param swapsAtomically Whether a collection may appear under its new name in the transaction that deletes the source.
 */
export async function transferInSteps(
  ask: Ask,
  { from, to, moves, replaces }: KeyTransfer,
  swapsAtomically = false,
): Promise<TransferOutcome> {
  /** The copy, if the source has changed since it was made. */
  let outdated: SeenKey | undefined;
  for (let tries = 0; tries < MAX_ATTEMPTS; tries++) {
    const source = await ask({ type: 'inspect', key: from });
    // Another client has deleted the key since it was copied, which counts as a later write.
    if (source.type !== 'inspect' || !source.found) return outdated === undefined ? 'missing' : 'done';
    if (from.equals(to)) return replaces ? 'done' : 'occupied';
    const { version, expiresAtMs, valueBytes, fieldCount, as } = source;
    const of = fieldCount === undefined ? undefined : (source.of ?? 'hash');
    // Each attempt on a large value is slow.
    if (of !== undefined) tries += Math.floor(valueBytes / BYTES_PER_ATTEMPT);
    const found =
      of !== undefined && valueBytes > LIMITS.maxValueBytes
        ? await readInPages(ask, from, of)
        : await valueOf(ask, from, of, as);
    if (found?.version !== version) continue;
    if (swapsAtomically && moves && of !== undefined && outdated === undefined) {
      const fields = 'value' in found ? eachFieldIn(found.value) : found.fields;
      const copied = { of, fields, lifetime: lifetimeUntil(expiresAtMs) };
      const seen = { key: from, version, expiresAtMs };
      if ((await putCollection(ask, to, copied, replaces ? [] : [missing(to)], seen)) !== undefined) return 'done';
      const target = await ask({ type: 'inspect', key: to });
      if (!replaces && target.type === 'inspect' && target.found) return 'occupied';
      continue;
    }
    const condition: Condition = replaces
      ? ALWAYS
      : outdated === undefined
        ? { type: 'absent' }
        : { type: 'version', version: outdated.version };
    const written = await write(ask, to, of, as, found, expiresAtMs, condition);
    if (written === undefined) return 'occupied';
    if (!moves) return 'done';
    const unchanged = [{ key: from, version, expiresAtMs }];
    const requests = [{ type: 'delete', key: from, condition: ALWAYS } as const];
    const deleted = await ask({ type: 'transaction', key: from, unchanged, requests });
    if (deleted.type === 'transaction' && deleted.replies !== null) return 'done';
    outdated = { key: to, version: written, expiresAtMs };
  }
  throw new CommandError('ERR the key changes faster than it can be copied; it still exists, and a copy may exist too');
}

/** Reads a value and its version. Returns undefined if the key is gone or has another type by now. */
async function valueOf(
  ask: Ask,
  key: Uint8Array,
  of: Collection | undefined,
  as: DocumentKind | undefined,
): Promise<{ readonly value: Uint8Array; readonly version: number } | undefined> {
  let answer: KvAnswer;
  try {
    answer = await ask({ type: 'get', key, as, pin: true, ...(of && { hash: { type: 'all', of } }) });
  } catch (error) {
    if (asDcacheError(error).code === 'WRONG_TYPE') return undefined;
    throw error;
  }
  if (answer.type === 'get')
    return answer.value === null ? undefined : { value: answer.value, version: answer.version };
  if (answer.type !== 'pinned') return undefined;
  return { value: await inSlices(joined(answer.value)), version: answer.version };
}

/** Writes the copy and returns the key's new version, or undefined if the condition does not hold. */
async function write(
  ask: Ask,
  key: Uint8Array,
  of: Collection | undefined,
  as: DocumentKind | undefined,
  copied: { readonly value: Uint8Array } | { readonly fields: readonly Field[] },
  expiresAtMs: number | null,
  condition: Condition,
): Promise<number | undefined> {
  const lifetime = lifetimeUntil(expiresAtMs);
  if (of === undefined && 'value' in copied) {
    const set = await ask({ type: 'set', key, value: copied.value, as, lifetime, condition, returnOld: false });
    return set.type === 'set' && set.applied ? set.version : undefined;
  }
  const unchanged =
    condition.type === 'always'
      ? []
      : [condition.type === 'version' ? { key, version: condition.version, expiresAtMs } : missing(key)];
  const fields = 'value' in copied ? eachFieldIn(copied.value) : copied.fields;
  return putCollection(ask, key, { of: of ?? 'hash', fields, lifetime }, unchanged);
}

function missing(key: Uint8Array): SeenKey {
  return { key, version: 0, expiresAtMs: null };
}

/** Swaps values that are too large for a transaction. After a failure, the first value is moved back if its key is free. */
export async function swapInSteps(ask: Ask, first: Buffer, second: Buffer, spare: Buffer): Promise<void> {
  const move = (from: Buffer, to: Buffer, replaces = true): Promise<unknown> =>
    transferInSteps(ask, { from, to, moves: true, replaces }, true);
  try {
    await move(first, spare);
    await move(second, first);
    await move(spare, second);
  } catch (error) {
    if (!(error instanceof CommandError || error instanceof DcacheError)) throw error;
    const isRolledBack = await move(spare, first, false)
      .then(() => ask({ type: 'inspect', key: spare }))
      .then(
        (left) => left.type === 'inspect' && !left.found,
        () => false,
      );
    if (isRolledBack) throw error;
    throw new CommandError(
      `ERR a value of the first database may remain under its name followed by '${TEMP_KEY_MARKER}'. The cause: ${error.message}`,
    );
  }
}
