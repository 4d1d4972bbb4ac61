/**
 * Finds the keys that must not expire between the preparation of writes and their execution: those whose TTL or name
 * the writes change. Such a key loses its TTL meanwhile, and gets one again with either outcome (I43 d). Other writes
 * need no such care: a set or delete does not depend on the old value, and an edit of an expired collection does nothing.
 */
import { toLatin1 } from '../../../base/bytes.js';
import { LargeMap } from '../../../base/large-map.js';
import { NO_EXPIRY, type KeyRequest, type SeenKey } from '../../../protocol/requests.js';
import type { SegmentStore } from '../segments/segment-store.js';
import type { ExpiringKey } from './pieces.js';

export class SuspendedTtls {
  /** The keys as they are before the writes. Callers only read it. */
  readonly keys: ExpiringKey[] = [];
  private readonly seen: (name: string) => SeenKey | undefined;
  /** The suspended TTLs that no write has replaced, by the key that has the value now. */
  private readonly pending = new Map<string, ExpiringKey>();
  private readonly replaced = new LargeMap<true>();

  /** @param seen Returns the state of a key before the writes, by its name in Latin-1. */
  constructor(seen: SuspendedTtls['seen']) {
    this.seen = seen;
  }

  /** The keys that need their TTL back after the writes. */
  get renamed(): Iterable<ExpiringKey> {
    return this.pending.values();
  }

  /** Call it for each write, in order. */
  onWrite(write: KeyRequest): void {
    const from = renameSourceOf(write);
    if (write.type === 'change-hash' && from === undefined) return;
    const target = toLatin1(write.key);
    const source = from === undefined ? target : toLatin1(from);
    const { version = 0, expiresAtMs = null } = this.seen(source) ?? {};
    let suspended = this.pending.get(source);
    if (expiresAtMs !== null && !this.replaced.has(source) && (from !== undefined || write.type === 'expire'))
      this.keys.push((suspended = { key: from ?? write.key, version, expiresAtMs }));
    if (expiresAtMs !== null) this.replaced.set(source, true);
    this.pending.delete(source);
    if (from === undefined) return;
    this.replaced.set(target, true);
    if (suspended === undefined) this.pending.delete(target);
    else this.pending.set(target, { ...suspended, key: write.key });
  }
}

export function renameSourceOf(write: KeyRequest): Uint8Array | undefined {
  return write.type === 'change-hash' && write.change.type === 'rename' ? write.change.from : undefined;
}

export function suspendTtl({ key }: ExpiringKey): KeyRequest {
  return { type: 'expire', key, lifetime: NO_EXPIRY };
}

export function restoreTtl({ key, expiresAtMs }: ExpiringKey): KeyRequest {
  return { type: 'expire', key, lifetime: { type: 'until', atMs: expiresAtMs } };
}

/** Returns whether the key is as it was seen, or has been evicted, which counts as having happened after the writes. */
export function canSuspend(store: SegmentStore, { key, version, expiresAtMs }: ExpiringKey, nowMs: number): boolean {
  const endMs = expiresAtMs + store.clockOffsetMs;
  if (store.lookUp(key, nowMs) !== 'hit') return endMs > store.clockAt(nowMs);
  return store.entry.version === version && store.entry.expiresAtMs === endMs;
}
