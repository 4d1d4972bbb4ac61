/** Counts the bytes that this thread copies and checksums, for the programs of request-costs.test.ts. */

export const totals = { copied: 0, checksummed: 0 };

/** Adds the result of `bytesOf` for each call to a total. */
export function count(total, owner, name, bytesOf) {
  const original = owner[name];
  owner[name] = function (...args) {
    const result = original.apply(this, args);
    totals[total] += bytesOf(args[0], result);
    return result;
  };
}

// The nodes are loaded later, because they keep references to these functions.
count('copied', Uint8Array.prototype, 'set', (source) => source.length);
count('copied', Uint8Array.prototype, 'slice', (_, copy) => copy.length);
count('copied', Buffer.prototype, 'fill', (source) => source.length ?? 0);
count('copied', Buffer.prototype, 'copy', (_, bytes) => bytes);
count('copied', Buffer, 'concat', (_, whole) => whole.length);

export async function countChecksums(dist) {
  (await import(`${dist}/platform/system/kernels.js`)).installKernels(0);
  const { KERNELS } = await import(`${dist}/base/kernels.js`);
  // Every long checksum first asks for a kernel for its size.
  for (const name of Object.keys(KERNELS)) count('checksummed', KERNELS, name, (bytes) => bytes);
}
