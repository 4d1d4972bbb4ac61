/** Keys for whoever looks at the page of a node: one with its value, and those that begin alike. */
import type { RpcServer } from '../actors/rpc-server.js';
import { presentLine, typedKey } from '../base/bytes.js';
import { pageIn } from '../store/hashes/hash-answers.js';
import type { KvRequest } from '../store/requests.js';
import type { AuthContext } from '../service/access.js';
import type { KvAnswer } from '../service/ask.js';

export interface ShownKey {
  readonly key: string;
  /** `none`: there is no such key. */
  readonly type: 'string' | 'hash' | 'none';
  /** Of the value. */
  readonly bytes: number;
  /** Null: it lives for ever. */
  readonly ttlMs: number | null;
  /** Of a string: its beginning, as text, or as base64 that says so. */
  readonly value: string;
  /** Of a hash: some. */
  readonly fields: readonly { readonly name: string; readonly value: string }[];
  readonly fieldCount: number;
  /** Whether that is all of it. */
  readonly isWhole: boolean;
}

export interface ShownKeys {
  readonly keys: readonly { readonly key: string; readonly type: 'string' | 'hash'; readonly ttlMs: number | null }[];
  /** Where the next page begins; 0: this was the last one. */
  readonly next: number;
}

const TIMEOUT_MS = 5_000;
const SHOWN_BYTES = 16 * 1024;
const SHOWN_FIELDS = 100;
const PAGE = 100;
/** A page may be empty although more keys follow: so long it is looked for one that is not. */
const PATIENCE_MS = 1_000;

export class KeyLookup {
  private readonly service: RpcServer;

  constructor(service: RpcServer) {
    this.service = service;
  }

  /** Rejects with a DcacheError. @param typed text, or what `presentLine` makes of a key that is none */
  async find(authContext: AuthContext, typed: string): Promise<ShownKey> {
    const key = Buffer.from(typedKey(typed));
    const found = await this.ask(authContext, { type: 'inspect', key });
    const nothing = { key: typed, type: 'none', bytes: 0, ttlMs: null, value: '', fields: [], fieldCount: 0 } as const;
    if (found.type !== 'inspect' || !found.found) return { ...nothing, isWhole: true };
    const { valueBytes: bytes, ttlMs, fieldCount = 0 } = found;
    if (found.fieldCount !== undefined) {
      const hash = { type: 'page', from: 0, limit: SHOWN_FIELDS } as const;
      const { next, fields: page } = pageIn(valueOf(await this.ask(authContext, { type: 'get', key, hash })));
      const fields = page.map(({ name, value }) => ({ name: presentLine(name), value: textOf(value) }));
      const isWhole = next === 0 && page.every(({ value }) => value.length <= SHOWN_BYTES);
      return { ...nothing, type: 'hash', bytes, ttlMs, fieldCount, fields, isWhole };
    }
    const range = { first: 0, last: SHOWN_BYTES - 1 };
    const value = textOf(valueOf(await this.ask(authContext, { type: 'get', key, range })) ?? new Uint8Array(0));
    return { ...nothing, type: 'string', bytes, ttlMs, value, isWhole: bytes <= SHOWN_BYTES };
  }

  /** Those that he may know of. Rejects with a DcacheError. @param from 0 for the first page */
  async list(authContext: AuthContext, prefix: string, from: number): Promise<ShownKeys> {
    const startedAtMs = performance.now();
    let next = from;
    do {
      const page = await this.service.scanFrom(authContext, next, Buffer.from(typedKey(prefix)), PAGE);
      ({ next } = page);
      const keys = page.entries.map(({ key, ttlMs, isHash }) => ({
        key: presentLine(key),
        type: isHash === true ? ('hash' as const) : ('string' as const),
        ttlMs,
      }));
      if (keys.length > 0) return { keys, next };
    } while (next !== 0 && performance.now() - startedAtMs < PATIENCE_MS);
    return { keys: [], next };
  }

  private ask(authContext: AuthContext, request: KvRequest): Promise<KvAnswer> {
    return this.service.execute(authContext, request, TIMEOUT_MS, false);
  }
}

/** Null: it has ended meanwhile. */
function valueOf(answer: KvAnswer): Uint8Array | null {
  return answer.type === 'get' ? answer.value : null;
}

/** Lines stay lines. A character that the end cuts through is left out. */
function textOf(value: Uint8Array): string {
  const shown = value.subarray(0, SHOWN_BYTES);
  try {
    const isCut = value.length >= SHOWN_BYTES;
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(shown, { stream: isCut });
  } catch {
    return `base64:${Buffer.from(shown).toString('base64')}`;
  }
}
