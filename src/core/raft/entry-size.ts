/**
 * Measures entries against the limits, in two ways. {@link entryBytes} is the size on the wire and in memory; it is
 * never 0, so a limit also bounds the number of entries. {@link payloadBytes} is the size that the proposer submitted;
 * it is 0 for the entries that the core itself proposes, so no limit can refuse them.
 */
import type { Entry } from './types.js';

/** The approximate size of the term, index, type and framing. */
const ENTRY_OVERHEAD_BYTES = 24;

export function entryBytes(entry: { readonly data: Uint8Array }): number {
  return ENTRY_OVERHEAD_BYTES + entry.data.length;
}

export function totalEntryBytes(entries: readonly Entry[]): number {
  let total = 0;
  for (const entry of entries) total += entryBytes(entry);
  return total;
}

export function payloadBytes(entries: readonly { readonly data: Uint8Array }[]): number {
  let total = 0;
  for (const entry of entries) total += entry.data.length;
  return total;
}

/** Returns the longest prefix of `entries` within `maxBytes`, but at least one entry if there is any. */
export function limitEntries(entries: readonly Entry[], maxBytes: number): readonly Entry[] {
  let total = 0;
  for (const [i, entry] of entries.entries()) {
    total += entryBytes(entry);
    if (total > maxBytes && i > 0) return entries.slice(0, i);
  }
  return entries;
}
