/**
 * A 32-bit FNV-1a digest for comparing states in tests and lists in handshakes. It is not suitable for secrets or hash
 * tables.
 */
export class Fnv32 {
  private hash = 0x811c9dc5;

  bytes(bytes: Uint8Array): this {
    let hash = this.hash;
    for (const byte of bytes) hash = Math.imul(hash ^ byte, 0x01000193);
    this.hash = hash;
    return this;
  }

  /** Adds the eight bytes of any number. */
  number(value: number): this {
    return this.bytes(new Uint8Array(Float64Array.of(value).buffer));
  }

  text(text: string): this {
    return this.bytes(new TextEncoder().encode(text)).number(text.length);
  }

  hex(): string {
    return (this.hash >>> 0).toString(16).padStart(8, '0');
  }
}
