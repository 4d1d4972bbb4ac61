/**
 * Picks random fields of a hash or set, each from a bucket at a random position. The choice is made once, and only its
 * outcome is replicated.
 */
import { EMPTY_BYTES, toLatin1 } from '../../../base/bytes.js';
import type { DcacheError } from '../../../base/errors.js';
import { LargeMap } from '../../../base/large-map.js';
import { LIMITS } from '../../../base/limits.js';
import { ITEMS_PER_SLICE, mapPaced, type Paced } from '../../../base/paced.js';
import { SCAN_END } from '../../../protocol/requests.js';
import { type Field, FieldCursor } from '../../../protocol/fields.js';
import { decodePage } from '../../../core/store/collections/hash-answers.js';
import { CommandError, wrongType } from '../../definition/command.js';
import { type CommandContext, isUnfetched } from '../../spec/handler.js';

/** A draw costs as much as reading this many bytes in sequence. If that is cheaper, the collection is read whole. */
const SAMPLE_BYTES = 512;
/** After this many draws per field, either most buckets are empty or the counted fields have been removed. */
const MAX_SAMPLES = 64;
/** The overhead of a field in a reply, in addition to its own bytes. */
const REPLY_BYTES = 16;

/** A command that runs again must make the same choices, so they come from its context. */
export const randomBelow = ({ random }: CommandContext, count: number): number => Math.floor(random() * count);

/** Limits a reply of random elements, which may repeat without end. */
export const maxRandomBytes = ({ canBeStaged }: CommandContext): number =>
  canBeStaged ? LIMITS.maxAtomicBytes : LIMITS.maxRedisKeysReplyBytes;

/**
 * Works like `randomFields` with a positive count, also for a collection too large to read in one request. In that case
 * it scans from a random position: the scan order follows the hash of the names, so any stretch of it is a fair sample.
 */
export function* distinctRandomFields(
  context: CommandContext,
  key: Uint8Array,
  of: 'hash' | 'set',
  count: number,
): Paced<readonly Field[]> {
  const { fieldCount = 0, valueBytes } = context.keyspace.ask({ type: 'inspect', key });
  if (fieldCount === 0 || valueBytes <= LIMITS.maxTransactionBytes) return yield* randomFields(context, key, of, count);
  const wanted = Math.min(count, fieldCount);
  const picked = new LargeMap<Field>();
  let [from, wraps] = [randomBelow(context, SCAN_END), 0];
  do {
    const limit = Math.min(Math.max(1, wanted - picked.size), LIMITS.maxScanPage);
    const { next, fields } = decodePage(
      context.keyspace.ask({ type: 'get', key, hash: { type: 'page', from, limit, of } }).value,
    );
    const fresh = fields.filter(({ name }) => !picked.has(toLatin1(name)));
    for (const field of yield* sampleFields(context, fresh, wanted - picked.size))
      picked.set(toLatin1(field.name), field);
    if (next === 0) wraps++;
    from = next;
    yield;
  } while (picked.size < wanted && wraps < 2);
  return yield* mapPaced(picked.values(), (field) => field);
}

/**
 * @param count The number of distinct fields, or all if there are fewer. A negative count returns exactly that many,
 *   possibly with repeats.
 */
export function* randomFields(
  context: CommandContext,
  key: Uint8Array,
  of: 'hash' | 'set',
  count: number,
): Paced<readonly Field[]> {
  const { found, fieldCount, valueBytes, of: held = 'hash' } = context.keyspace.ask({ type: 'inspect', key });
  if (!found) return [];
  if (fieldCount === undefined || held !== of) throw wrongType();
  const wanted = Math.abs(count);
  if (wanted * SAMPLE_BYTES < valueBytes && 2 * wanted < fieldCount) {
    const drawn = new Map<string | number, Field>();
    let unfetched: DcacheError | undefined;
    for (let draw = 0, missed = 0; drawn.size + missed < wanted && draw < wanted * MAX_SAMPLES; draw++) {
      const at = randomBelow(context, SCAN_END);
      const share = context.random();
      try {
        const { value } = context.keyspace.ask({ type: 'get', key, hash: { type: 'some', at, of } });
        const field = fieldAt(value ?? EMPTY_BYTES, share);
        if (field !== undefined) drawn.set(count < 0 ? draw : toLatin1(field.name), field);
      } catch (error) {
        // The buckets of another partition that the remaining draws miss are fetched in the same round trip.
        if (!isUnfetched(error)) throw error;
        unfetched = error;
        missed++;
      }
      if (context.isPauseDue === true) yield;
    }
    if (unfetched !== undefined) throw unfetched;
    if (drawn.size === wanted) return [...drawn.values()];
  }
  const { value } = context.keyspace.ask({ type: 'get', key, hash: { type: 'all', of } });
  // Decoding a field costs much more than skipping it, so only the picked ones are decoded.
  const cursor = new FieldCursor(value ?? EMPTY_BYTES);
  const starts: number[] = [];
  while (cursor.next()) if (starts.push(cursor.start) % ITEMS_PER_SLICE === 0) yield;
  return yield* sample(context, starts, count, (start) => {
    cursor.end = start;
    cursor.next();
    return cursor.field;
  });
}

/** Decodes only the field that follows this share of the encoded fields. */
function fieldAt(fields: Uint8Array, share: number): Field | undefined {
  const cursor = new FieldCursor(fields);
  let count = 0;
  while (cursor.next()) count++;
  cursor.end = 0;
  for (let left = Math.floor(share * count); left > 0; left--) cursor.next();
  return cursor.next() ? cursor.field : undefined;
}

/** Works like `randomFields` on an array of all fields, which it reorders (Fisher-Yates). */
export function sampleFields(context: CommandContext, fields: Field[], count: number): Paced<readonly Field[]> {
  return sample(context, fields, count, (field) => field);
}

function* sample<Item>(
  context: CommandContext,
  items: Item[],
  count: number,
  fieldOf: (item: Item) => Field,
): Paced<readonly Field[]> {
  const picked: Field[] = [];
  for (let bytes = 0; picked.length < Math.abs(count);) {
    const index = randomBelow(context, items.length);
    const item = items[index];
    if (item === undefined) break;
    const field = fieldOf(item);
    if (picked.push(field) % ITEMS_PER_SLICE === 0) yield;
    if (count > 0) {
      items[index] = items.at(-1) ?? item;
      items.pop();
    }
    bytes += field.name.length + field.value.length + REPLY_BYTES;
    if (bytes > maxRandomBytes(context)) {
      throw new CommandError(`ERR the reply would exceed ${maxRandomBytes(context)} bytes; request fewer elements`);
    }
  }
  return picked;
}
