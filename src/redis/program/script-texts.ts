/**
 * Stores script sources by their SHA-1, as EVALSHA names them. The least recently used are evicted when there are too
 * many.
 */
import { hash } from 'node:crypto';
import { copyBuffer } from '../../base/bytes.js';
import { LIMITS } from '../../base/limits.js';
import type { Usage } from '../../base/retained-memory.js';

/** The memory of a buffer, a digest and their entries in this and other tables. */
const ENTRY_BYTES = 700;
/** Eviction frees many scripts at a time, because finding the first key of a Map is slow after deletions. */
const EVICT_TO_BYTES = (63 / 64) * LIMITS.maxScriptTextBytes;

export class ScriptTexts {
  private readonly texts = new Map<string, Buffer>();
  /** The size of all sources. Read-only for other classes. */
  bytes = 0;
  private newest: Buffer | undefined;

  /** Stores a script and returns its digest in lower case. */
  add(text: Buffer): string {
    const digest = hash('sha1', text);
    // It may be a view of what a client has sent.
    if (this.find(digest) === undefined) this.keep(digest, copyBuffer(text));
    return digest;
  }

  get usage(): Usage {
    return { bytes: this.bytes + this.count * ENTRY_BYTES, limitBytes: LIMITS.maxScriptTextBytes };
  }

  get count(): number {
    return this.texts.size;
  }

  /** @param digest The SHA-1 in lower case. */
  find(digest: string): Buffer | undefined {
    const text = this.texts.get(digest);
    if (text === undefined || text === this.newest) return text;
    this.texts.delete(digest);
    this.texts.set(digest, (this.newest = text));
    return text;
  }

  clear(): void {
    this.texts.clear();
    this.newest = undefined;
    this.bytes = 0;
  }

  private keep(digest: string, text: Buffer): void {
    this.texts.set(digest, (this.newest = text));
    this.bytes += text.length;
    if (this.usage.bytes <= LIMITS.maxScriptTextBytes) return;
    for (const [oldest, { length }] of this.texts) {
      if (this.usage.bytes <= EVICT_TO_BYTES || oldest === digest) return;
      this.texts.delete(oldest);
      this.bytes -= length;
    }
  }
}
