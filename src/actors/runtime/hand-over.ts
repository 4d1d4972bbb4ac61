/**
 * Marks buffers that are transferred between threads instead of copied. The mark is attached to the value, because the
 * value passes through code that does not know its contents. It costs nothing within one thread, where values are
 * passed by reference.
 */

/** Below this size, copying between threads is cheaper than a transfer. */
export const MIN_TRANSFER_BYTES = 32 * 1024;

const buffersOf = new WeakMap<object, readonly ArrayBuffer[]>();

/**
 * Marks an argument, reply or event so that `buffers` are transferred when it is sent to another thread, which empties
 * the sender's views of them. Returns `value` itself. The buffers must not belong to Node's buffer pool
 * (`Buffer.alloc*Unsafe`, `from`).
 */
export function handOver<T extends object>(value: T, buffers: readonly ArrayBuffer[]): T {
  buffersOf.set(value, buffers);
  return value;
}

/** Returns the buffers marked on the given values, without duplicates. */
export function transferListOf(values: readonly unknown[]): ArrayBuffer[] {
  let found: Set<ArrayBuffer> | undefined;
  for (const value of values) {
    if (typeof value !== 'object' || value === null) continue;
    for (const buffer of buffersOf.get(value) ?? []) (found ??= new Set()).add(buffer);
  }
  return found === undefined ? [] : [...found];
}
