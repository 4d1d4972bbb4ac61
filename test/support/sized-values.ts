/**
 * Lets a history represent values of any size. The history holds "~NAME/BYTES", and the cluster holds that many bytes
 * derived from it. All other values represent themselves. A sized value that is read back with any byte changed maps to
 * a value that no client has written.
 */

const SIZED = /^~[^ /]+\/(\d+)$/;

/** @param name unique, without spaces and slashes. @param bytes of the value; at least those of its own name are sent. */
export function sizedValue(name: string, bytes: number): string {
  return `~${name}/${bytes}`;
}

export function isSized(value: string): boolean {
  return SIZED.test(value);
}

/** Returns the bytes that are sent for a value of a history. */
export function expand(value: string): string {
  const wanted = SIZED.exec(value)?.[1];
  if (wanted === undefined) return value;
  // The name is repeated, so that bytes from another value or another offset differ.
  const filler = `${value} `;
  const bytes = Math.max(Number(wanted), filler.length);
  return filler.repeat(Math.ceil(bytes / filler.length)).slice(0, bytes);
}

/** Returns the value of a history that these bytes represent. */
export function abbreviate(bytes: string): string {
  if (!bytes.startsWith('~')) return bytes;
  const value = bytes.slice(0, bytes.indexOf(' '));
  if (isSized(value) && expand(value) === bytes) return value;
  return `damaged: ${bytes.length} bytes that begin with ${bytes.slice(0, 40)}`;
}
