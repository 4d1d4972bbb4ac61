/** Looks up keys for a node's web dashboard: one key with its value, or the keys with a prefix. */
import { formatLine, parseKeyArgument } from '../base/bytes.js';
import { decodePage } from '../core/store/collections/hash-answers.js';
import type { KvRequest } from '../protocol/requests.js';
import type { AuthContext } from './access.js';
import type { KvAnswer } from './ask.js';
import type { NumberedPage } from './numbered-scan.js';

/** The part of the RPC server that lookups use. */
export interface KeyService {
  execute(authContext: AuthContext, request: KvRequest, timeoutMs: number, forwarded: boolean): Promise<KvAnswer>;
  scanFrom(authContext: AuthContext, from: number, prefix: Uint8Array, limit: number): Promise<NumberedPage>;
}

export interface KeyPreview {
  readonly key: string;
  /** The key's type, or `none` if it does not exist. */
  readonly type: 'string' | 'hash' | 'json' | 'none';
  /** The size of the value. */
  readonly bytes: number;
  /** The remaining TTL, or null if the key does not expire. */
  readonly ttlMs: number | null;
  /** For a string or document, its beginning as text or as base64 with a prefix that marks it. */
  readonly value: string;
  /** For a hash, some of its fields. */
  readonly fields: readonly { readonly name: string; readonly value: string }[];
  readonly fieldCount: number;
  /** Whether the complete value is shown. */
  readonly isWhole: boolean;
}

export interface KeyPage {
  readonly keys: readonly {
    readonly key: string;
    readonly type: 'string' | 'hash' | 'json';
    readonly ttlMs: number | null;
  }[];
  /** The cursor of the next page, or 0 if this was the last. */
  readonly next: number;
}

const TIMEOUT_MS = 5_000;
const PREVIEW_BYTES = 16 * 1024;
const PREVIEW_FIELDS = 100;
const PAGE_SIZE = 100;
/** How long to keep scanning for a non-empty page, since a page may be empty although more keys follow. */
const MAX_WAIT_MS = 1_000;

export class KeyLookup {
  private readonly service: KeyService;

  constructor(service: KeyService) {
    this.service = service;
  }

  /**
   * Looks up one key. Rejects with a DcacheError.
   * @param typed The key as text or, for a binary key, as `formatLine` formats it.
   */
  async find(authContext: AuthContext, typed: string): Promise<KeyPreview> {
    const key = Buffer.from(parseKeyArgument(typed));
    const found = await this.ask(authContext, { type: 'inspect', key });
    const missing = { key: typed, type: 'none', bytes: 0, ttlMs: null, value: '', fields: [], fieldCount: 0 } as const;
    if (found.type !== 'inspect' || !found.found) return { ...missing, isWhole: true };
    const { valueBytes: bytes, ttlMs, fieldCount = 0, as } = found;
    if (found.fieldCount !== undefined) {
      const hash = { type: 'page', from: 0, limit: PREVIEW_FIELDS } as const;
      const { next, fields: page } = decodePage(valueOf(await this.ask(authContext, { type: 'get', key, hash })));
      const fields = page.map(({ name, value }) => ({ name: formatLine(name), value: textOf(value) }));
      const isWhole = next === 0 && page.every(({ value }) => value.length <= PREVIEW_BYTES);
      return { ...missing, type: 'hash', bytes, ttlMs, fieldCount, fields, isWhole };
    }
    const range = { first: 0, last: PREVIEW_BYTES - 1 };
    const value = textOf(valueOf(await this.ask(authContext, { type: 'get', key, as, range })) ?? new Uint8Array(0));
    return { ...missing, type: as ?? 'string', bytes, ttlMs, value, isWhole: bytes <= PREVIEW_BYTES };
  }

  /**
   * Lists the keys that the user may see. Rejects with a DcacheError.
   * @param from The cursor, which is 0 for the first page.
   */
  async list(authContext: AuthContext, prefix: string, from: number): Promise<KeyPage> {
    const startedAtMs = performance.now();
    let next = from;
    do {
      const page = await this.service.scanFrom(authContext, next, Buffer.from(parseKeyArgument(prefix)), PAGE_SIZE);
      ({ next } = page);
      const keys = page.entries.map(({ key, ttlMs, isHash, as }) => ({
        key: formatLine(key),
        type: isHash === true ? ('hash' as const) : (as ?? ('string' as const)),
        ttlMs,
      }));
      if (keys.length > 0) return { keys, next };
    } while (next !== 0 && performance.now() - startedAtMs < MAX_WAIT_MS);
    return { keys: [], next };
  }

  private ask(authContext: AuthContext, request: KvRequest): Promise<KvAnswer> {
    return this.service.execute(authContext, request, TIMEOUT_MS, false);
  }
}

/** Returns the value, or null if the key has disappeared in the meantime. */
function valueOf(answer: KvAnswer): Uint8Array | null {
  return answer.type === 'get' ? answer.value : null;
}

/** Decodes the beginning of a value, preserving line breaks. A character split by the truncation is omitted. */
function textOf(value: Uint8Array): string {
  const shown = value.subarray(0, PREVIEW_BYTES);
  try {
    const isCut = value.length >= PREVIEW_BYTES;
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(shown, { stream: isCut });
  } catch {
    return `base64:${Buffer.from(shown).toString('base64')}`;
  }
}
