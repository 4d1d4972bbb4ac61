/** Texts of scripts by their SHA-1, as EVALSHA names them. Those that were not used for longest go when they are too many. */
import { createHash } from 'node:crypto';
import { LIMITS } from '../../base/limits.js';

export class ScriptTexts {
  private readonly texts = new Map<string, Buffer>();
  private bytes = 0;

  /** Returns the digest, in lower case. */
  add(text: Buffer): string {
    const digest = createHash('sha1').update(text).digest('hex');
    // It may be a view of what a client has sent.
    if (this.find(digest) === undefined) this.keep(digest, Buffer.from(text));
    return digest;
  }

  get count(): number {
    return this.texts.size;
  }

  /** @param digest in lower case */
  find(digest: string): Buffer | undefined {
    const text = this.texts.get(digest);
    if (text === undefined) return undefined;
    this.texts.delete(digest);
    this.texts.set(digest, text);
    return text;
  }

  clear(): void {
    this.texts.clear();
    this.bytes = 0;
  }

  private keep(digest: string, text: Buffer): void {
    this.texts.set(digest, text);
    this.bytes += text.length;
    for (const [oldest, { length }] of this.texts) {
      if (this.bytes <= LIMITS.maxScriptTextBytes || oldest === digest) return;
      this.texts.delete(oldest);
      this.bytes -= length;
    }
  }
}
