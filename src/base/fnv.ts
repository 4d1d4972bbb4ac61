/** This module implements the 32-bit FNV-1a hash, which does not resist deliberate collisions. */
const OFFSET_BASIS = 0x811c9dc5;
const PRIME = 0x01000193;

/** Hashes `bytes[from..to)`, continuing from `start`. Stored filters depend on the result. */
export function fnv1a(bytes: Uint8Array, from = 0, to = bytes.length, start = OFFSET_BASIS): number {
  let hash = start;
  for (let at = from; at < to; at++) hash = Math.imul(hash ^ (bytes[at] ?? 0), PRIME);
  return hash;
}

/** Hashes the UTF-16 code units of a string. */
export function fnv1aOfText(text: string): number {
  let hash = OFFSET_BASIS;
  for (let at = 0; at < text.length; at++) hash = Math.imul(hash ^ text.charCodeAt(at), PRIME);
  return hash;
}

/** A digest of several values, for comparing states in tests and lists in handshakes. */
export class Fnv32 {
  private hash = OFFSET_BASIS;

  bytes(bytes: Uint8Array): this {
    this.hash = fnv1a(bytes, 0, bytes.length, this.hash);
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
