/**
 * Splits the requests that concern all keys into one request per partition. A count or flush asks all partitions
 * concurrently, and a scan page visits them in order. A reshape may divide the slots anew meanwhile (I76).
 */
import { EMPTY_BYTES } from '../../base/bytes.js';
import { asDcacheError, DcacheError } from '../../base/errors.js';
import { ALL_SLOTS, overlap, SLOT_COUNT, slotOf, type SlotRange } from '../../base/slots.js';
import { joinCursor, rangeNumberAt, rangeOfNumber, splitCursor } from '../../core/cluster/map/scan-ranges.js';
import type { OwnedRange, SlotTable } from '../../core/cluster/map/slot-table.js';
import { databaseOf, NO_OTHER_DB_KEYS, slotsOfDatabase, sumOfCounts } from '../../protocol/databases.js';
import type { KvReply, ScanEntry } from '../../protocol/replies.js';
import type { KvRequest } from '../../protocol/requests.js';
import { mergePages } from '../../core/store/scan/merge-pages.js';
import { maxVisitsOf, type ScanReply, type ScanRequest } from '../../core/store/scan/scan-page.js';
import { LONGEST_PAUSE_MS, SHORTAGE_RETRY_MS } from '../data/request-retries.js';

export interface Partitions {
  /** Returns the newest table. */
  slots(): SlotTable;
  /** Routes a request that names its partition. Rejects with WRONG_NODE once no partition has exactly those slots. */
  ask(request: KvRequest): Promise<KvReply>;
  tagOf(key: Uint8Array): number;
  sleep(delayMs: number): Promise<void>;
}

type RequestFor<Type extends KvRequest['type']> = Extract<KvRequest, { readonly type: Type }>;

function hasMoved(error: unknown): boolean {
  return asDcacheError(error).code === 'WRONG_NODE';
}

/** Runs `work` again until it has completed on one table. */
async function onOneTable<Result>(
  partitions: Partitions,
  work: (table: SlotTable) => Promise<Result>,
): Promise<Result> {
  for (;;) {
    const table = partitions.slots();
    try {
      return await work(table);
    } catch (error) {
      if (!hasMoved(error) || partitions.slots().version === table.version) throw error;
    }
  }
}

export async function countAll(partitions: Partitions, { within, ...request }: RequestFor<'count'>): Promise<KvReply> {
  const isWanted = ({ first }: SlotRange): boolean => isWithin(within, { first, last: first });
  const replies = await onOneTable(partitions, (table) =>
    Promise.all(
      table.ranges.filter(isWanted).map((range) => partitions.ask({ ...request, partition: table.addressOf(range) })),
    ),
  );
  let keys = 0;
  let otherDbKeys = NO_OTHER_DB_KEYS;
  for (const reply of replies) {
    if (reply.type !== 'count') throw new DcacheError('INTERNAL', `a count was answered by ${reply.type}`);
    keys += reply.keys;
    otherDbKeys = sumOfCounts(otherDbKeys, reply.otherDbKeys ?? NO_OTHER_DB_KEYS);
  }
  return { type: 'count', keys, ...(otherDbKeys.length === 0 ? {} : { otherDbKeys }) };
}

/** Flushes all partitions. Rejects with OUTCOME_UNKNOWN if some are now empty and others may not be. */
export async function flushAll(partitions: Partitions, request: RequestFor<'flush'>): Promise<KvReply> {
  const results: (KvReply | DcacheError)[] = [];
  let waitedMs = 0;
  for (let left = slotsOfDatabase(request.database ?? 0); left.length > 0;) {
    const table = partitions.slots();
    const moved: SlotRange[] = [];
    const refused = new Map<SlotRange, DcacheError>();
    const flush = async (range: OwnedRange): Promise<void> => {
      const result = await partitions.ask({ ...request, partition: table.addressOf(range) }).catch(asDcacheError);
      const isStale = result instanceof DcacheError && hasMoved(result) && partitions.slots().version !== table.version;
      if (isStale) moved.push(range);
      else if (result instanceof DcacheError && result.retryable) refused.set(range, result);
      else results.push(result);
    };
    await Promise.all([...new Set(left.flatMap((range) => table.overlapping(range)))].map(flush));
    left = moved;
    // The sender can retry a flush only as a whole, so the rest of one that has begun is retried here.
    if (refused.size > 0 && results.length > 0 && waitedMs < SHORTAGE_RETRY_MS) {
      await partitions.sleep(LONGEST_PAUSE_MS);
      waitedMs += LONGEST_PAUSE_MS;
      left = [...moved, ...refused.keys()];
    } else results.push(...refused.values());
  }
  const failures = results.filter((result) => result instanceof DcacheError);
  const [failure] = failures;
  if (failure !== undefined) {
    if (failures.length === results.length && failures.every(({ outcome }) => outcome === 'not-done')) throw failure;
    const detail = `${failures.length} of ${results.length} partitions may not be flushed (${failure.message}); flush again`;
    throw new DcacheError('OUTCOME_UNKNOWN', detail, { cause: failure });
  }
  return {
    type: 'flush',
    removed: results.reduce((sum, result) => sum + ('removed' in result ? result.removed : 0), 0),
  };
}

/**
 * Returns one page of a scan (core/cluster/map/scan-ranges.ts). It continues into the next range while the page has
 * space. With values it does so only while the page is empty, because values already make a page large enough.
 * All ranges together examine at most about `maxVisits` index entries.
 * @param isLate Returns whether the page must end, even if it is empty, because the request would otherwise time out.
 * @throws DcacheError INVALID_ARGUMENT for a cursor from another cluster.
 */
export async function scanAll(
  partitions: Partitions,
  { within: slots, ...request }: ScanRequest,
  isLate = (): boolean => false,
): Promise<ScanReply> {
  const entries: ScanEntry[] = [];
  const within = slotsOfDatabase(databaseOf(request.prefix), slots);
  let visitsLeft = request.maxVisits ?? Infinity;
  let next = startOf(partitions.slots(), request.cursor, within);
  while (next !== undefined) {
    const { range } = next;
    const bound = request.maxVisits !== undefined && { maxVisits: visitsLeft };
    const part = { ...request, ...bound, cursor: next.position, limit: request.limit - entries.length };
    const page = await onOneTable(partitions, (table) => scanRange(partitions, table, range, part));
    for (const entry of page.entries) entries.push(entry);
    const hasMore = page.cursor.length > 0;
    next = hasMore ? { ...next, position: page.cursor } : firstFrom(partitions.slots(), range.last + 1, within);
    const isFull = entries.length >= request.limit || (entries.length > 0 && (hasMore || request.withValues));
    // A page that ends early lacks records, and fetching them costs more than the visits that it has saved.
    visitsLeft -= hasMore ? maxVisitsOf(part) : (page.visits ?? 0);
    if (isFull || visitsLeft <= 0 || isLate()) break;
  }
  return { type: 'scan', entries, cursor: next === undefined ? EMPTY_BYTES : joinCursor(next.number, next.position) };
}

interface ScanStart {
  readonly number: number;
  readonly range: SlotRange;
  readonly position: Uint8Array;
}

function startOf(table: SlotTable, cursor: Uint8Array, within: readonly SlotRange[]): ScanStart | undefined {
  if (cursor.length === 0) return firstFrom(table, 0, within);
  const parts = splitCursor(cursor);
  const range = parts && rangeOfNumber(table, parts.number);
  if (parts === undefined || range === undefined) {
    const message = 'the cursor does not belong to this cluster; restart the scan with an empty cursor';
    throw new DcacheError('INVALID_ARGUMENT', message);
  }
  // The range is finished even if it has left `within`, because its next owner may have been scanned already.
  return { ...parts, range };
}

function firstFrom(table: SlotTable, slot: number, within: readonly SlotRange[]): ScanStart | undefined {
  for (let first = slot; first < SLOT_COUNT;) {
    const range = { first, last: table.ownerOf(first)?.last ?? ALL_SLOTS.last };
    if (isWithin(within, range)) return { number: rangeNumberAt(table, first), range, position: EMPTY_BYTES };
    first = range.last + 1;
  }
  return undefined;
}

function isWithin(within: readonly SlotRange[] | undefined, range: SlotRange): boolean {
  return within?.some((other) => overlap(other, range) !== undefined) ?? true;
}

async function scanRange(
  partitions: Partitions,
  table: SlotTable,
  range: SlotRange,
  request: ScanRequest,
): Promise<ScanReply> {
  const pageOf = async (owner: OwnedRange): Promise<ScanReply> => {
    const reply = await partitions.ask({ ...request, partition: table.addressOf(owner) });
    if (reply.type === 'rejected') throw new DcacheError(reply.code, reply.message);
    if (reply.type !== 'scan') throw new DcacheError('INTERNAL', `a scan was answered by ${reply.type}`);
    return reply;
  };
  const owners = table.overlapping(range);
  const [only] = owners;
  if (only?.first === range.first && only.last === range.last) return pageOf(only);
  const isInRange = ({ key }: ScanEntry): boolean => slotOf(key) >= range.first && slotOf(key) <= range.last;
  const pages = (await Promise.all(owners.map(pageOf))).map((page) => ({
    ...page,
    entries: page.entries.filter(isInRange),
  }));
  const visits = pages.reduce((sum, page) => sum + (page.visits ?? 0), 0);
  return { visits, ...mergePages(pages, request.limit, (key) => partitions.tagOf(key)) };
}
