/**
 * Implements the calls that cover more keys than may be in flight. They keep call order without delaying later calls:
 * if one of those needs a key, the request for that key is submitted just before it (order/call-order.ts).
 */
import { EMPTY_BYTES, fromLatin1, toLatin1 } from '../base/bytes.js';
import { asDcacheError, DcacheError } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';
import { ALWAYS, type ScanEffect } from '../protocol/requests.js';
import { CallDeadline, forEachKey, MAX_CONCURRENCY } from './multi-key.js';
import type { CallOptions, Key } from './options.js';
import type { CompoundCall } from './order/call-order.js';
import type { Requester } from './requester.js';

export interface EachKey<Item, Result> {
  readonly effect: CompoundCall['effect'];
  /** See `forEachKey`. */
  readonly extendsWave?: () => boolean;
  /** Returns the key with the client's prefix, or undefined for an invalid item, which `submit` refuses. */
  keyOf(item: Item): Key | undefined;
  /** Submits its request before it returns. */
  submit(item: Item, compound?: CompoundCall): Promise<Result>;
}

/** Works like `forEachKey`, and keeps the call's position for all its keys. */
export function submitEach<Item, Result>(
  requester: Requester,
  items: readonly Item[],
  each: EachKey<Item, Result>,
): Promise<Result[]> {
  if (items.length <= MAX_CONCURRENCY) return forEachKey(items, (item) => each.submit(item));
  const expedited = new Map<number, Promise<Result>>();
  let started = 0;
  /** It is built only if another call is made meanwhile. */
  let byName: Map<string, [number, Item][]> | undefined;
  const expedite = (name: string, compound: CompoundCall): void => {
    byName ??= indexByName(items, started, each);
    for (const [position, item] of byName.get(name) ?? []) {
      if (position < started) continue;
      const result = each.submit(item, compound);
      // A failure is reported when its position is reached.
      result.catch(asDcacheError);
      expedited.set(position, result);
    }
    byName.delete(name);
  };
  return requester.executeCompound({ effect: each.effect, expedite }, (compound) =>
    forEachKey(items, (item) => expedited.get(started++) ?? each.submit(item, compound), each.extendsWave),
  );
}

function indexByName<Item>(
  items: readonly Item[],
  from: number,
  each: EachKey<Item, unknown>,
): Map<string, [number, Item][]> {
  const byName = new Map<string, [number, Item][]>();
  for (const [position, item] of items.entries()) {
    const key = position < from ? undefined : each.keyOf(item);
    if (key === undefined) continue;
    const isAscii = typeof key === 'string' && Buffer.byteLength(key) === key.length;
    const name = isAscii ? key : toLatin1(Buffer.from(key));
    const others = byName.get(name);
    if (others === undefined) byName.set(name, [[position, item]]);
    else others.push([position, item]);
  }
  return byName;
}

/** Yields the stored keys with a prefix, page by page. */
export async function* pagesOfKeys(
  requester: Requester,
  prefix: Uint8Array,
  time: Pick<CallDeadline<CallOptions>, 'run'>,
  effect?: ScanEffect,
  compound?: CompoundCall,
): AsyncGenerator<Uint8Array[]> {
  let cursor = EMPTY_BYTES;
  do {
    const request = {
      type: 'scan',
      prefix,
      cursor,
      limit: LIMITS.defaultScanPage,
      withValues: false,
      ...effect,
    } as const;
    const page = await time.run((rest) => requester.execute(request, rest, compound));
    yield page.entries.map(({ key }) => key);
    cursor = page.cursor;
  } while (cursor.length > 0);
}

export async function countPrefix(requester: Requester, prefix: Uint8Array, options: CallOptions): Promise<number> {
  let count = 0;
  for await (const keys of pagesOfKeys(requester, prefix, new CallDeadline(options, requester.timeoutMs)))
    count += keys.length;
  return count;
}

/** Deletes the keys with a prefix one by one, and returns their number. */
export function flushPrefix(requester: Requester, prefix: Uint8Array, options: CallOptions): Promise<number> {
  const time = new CallDeadline(options, requester.timeoutMs);
  const start = toLatin1(prefix);
  /** The scan must skip these keys, which later calls may have set again. */
  const expedited = new Set<string>();
  const deletes: Promise<unknown>[] = [];
  let isScanning = true;
  let removed = 0;
  let failure: DcacheError | undefined;
  const onFailure = (error: unknown): void => {
    if (failure?.outcome !== 'unknown') failure = asDcacheError(error);
  };
  const remove = (key: Uint8Array, compound: CompoundCall): void => {
    const reply = time.run((rest) => requester.execute({ type: 'delete', key, condition: ALWAYS }, rest, compound));
    deletes.push(reply.then(({ deleted }) => (removed += Number(deleted)), onFailure));
  };
  const expedite = (name: string, compound: CompoundCall): void => {
    if (!isScanning || !name.startsWith(start) || expedited.has(name)) return;
    expedited.add(name);
    remove(fromLatin1(name), compound);
  };
  const scan = async (compound: CompoundCall): Promise<void> => {
    await time.run((rest) => requester.fenceAll(rest));
    for await (const keys of pagesOfKeys(requester, prefix, time, { invalidates: true }, compound)) {
      for (const key of keys) if (!expedited.has(toLatin1(key))) remove(key, compound);
      await Promise.all(deletes.splice(0));
      if (failure !== undefined) return;
    }
  };
  return requester.executeCompound({ effect: 'deletes', expedite }, async (compound) => {
    // The scan might miss the keys that earlier calls are about to create.
    for (const name of requester.busyNames()) expedite(name, compound);
    await scan(compound).catch(onFailure);
    isScanning = false;
    await Promise.all(deletes);
    if (failure === undefined) return removed;
    if (removed === 0) throw failure;
    const message = `the flush stopped after ${removed} keys, and can be repeated: ${failure.message}`;
    throw new DcacheError('OUTCOME_UNKNOWN', message, { cause: failure });
  });
}
