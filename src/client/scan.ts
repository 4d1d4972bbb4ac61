/** Scans a key prefix page by page, as an async iterator. */
import { EMPTY_BYTES } from '../base/bytes.js';
import { asDcacheError, DcacheError } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';
import type { ScanEntry } from '../protocol/replies.js';
import { copyOf, decodeText } from './codec.js';
import { encodeKey, type CallOptions, type Key } from './options.js';
import type { Requester } from './requester.js';
import { withinCall } from './tracing.js';

/** The options of a scan. `timeoutMs` applies to each page. */
export interface ScanOptions extends CallOptions {
  /** The key prefix. If omitted, all keys are scanned. */
  readonly prefix?: Key | undefined;
  /** The maximum number of keys per page: 1 to 10,000, and 1,000 by default. A page is also limited to about 1 MiB. */
  readonly pageSize?: number | undefined;
  /** Makes `scan` leave out hashes and other collections, instead of failing with WRONG_TYPE at the first. */
  readonly skipCollections?: boolean | undefined;
}

/** Returns keys as raw bytes, for keys that are not text. */
export interface BytesKeys {
  readonly keyType: 'bytes';
}

export interface ScanItem<K, V> {
  readonly key: K;
  readonly value: V;
  readonly version: number;
  /** The remaining TTL in ms, or null if the key does not expire. */
  readonly ttlMs: number | null;
}

/** Yields the entries as the nodes send them. Each page is requested when the previous one has been consumed. */
export async function* scanEntries(
  requester: Requester,
  options: ScanOptions,
  withValues: boolean,
  withHashes = false,
  onPage?: () => void,
): AsyncGenerator<ScanEntry, void, undefined> {
  const prefix = options.prefix === undefined || options.prefix === '' ? EMPTY_BYTES : encodeKey(options.prefix);
  const limit = options.pageSize ?? LIMITS.defaultScanPage;
  const skips = options.skipCollections === true && ({ skipsCollections: true } as const);
  const what = withHashes
    ? ({ withValues, withHashes, withFieldExpiry: true, withDocuments: true } as const)
    : withValues
      ? ({ withValues, withHashes: true, withDocuments: true, ...skips } as const)
      : { withValues };
  // One trace lasts until the iteration ends.
  let endTrace: (failure?: DcacheError) => void = () => undefined;
  const ended = new Promise<void>(
    (resolve, reject) => (endTrace = (failure) => (failure ? reject(failure) : resolve())),
  );
  requester.traceCall({ operation: 'scan' }, options, () => ended).catch(asDcacheError);
  try {
    let cursor = EMPTY_BYTES;
    do {
      const page = await requester.execute({ type: 'scan', prefix, cursor, limit, ...what }, withinCall(options));
      onPage?.();
      for (const entry of page.entries) {
        if (entry.isHash === true && withValues && !withHashes) throw collectionError(entry);
        yield entry;
      }
      cursor = page.cursor;
    } while (cursor.length > 0);
  } catch (error) {
    endTrace(asDcacheError(error));
    throw error;
  } finally {
    endTrace();
  }
}

function collectionError({ key, of = 'hash' }: ScanEntry): DcacheError {
  const problem = `the key ${JSON.stringify(Buffer.from(key).toString().slice(0, 200))} holds a ${of}, which only a Redis client reads`;
  return new DcacheError('WRONG_TYPE', `${problem}; pass skipCollections: true, or a narrower prefix`);
}

/**
 * Returns the key in the requested type. Throws VALUE_UNREADABLE for a key that is not text, unless bytes were
 * requested.
 */
export function keyOf(key: Uint8Array, options: ScanOptions & Partial<BytesKeys>): string | Buffer {
  if (options.keyType === 'bytes') return copyOf(key);
  try {
    return decodeText('the key', key);
  } catch (error) {
    throw new DcacheError(
      'VALUE_UNREADABLE',
      `the key ${Buffer.from(key).toString('hex')} (in hex) is not valid UTF-8; scan with keyType: 'bytes'`,
      { cause: error },
    );
  }
}
