/**
 * Handles resident memory in reports. A node that is down does not report it, and an unknown figure is never
 * counted as 0. Pure.
 */
import { formatBytes } from '../../base/amounts.js';

/** Returns null if there is no figure, or if any is unknown: a partial sum would look like a saving. */
export function totalResidentBytes(parts: readonly { readonly residentBytes?: number | undefined }[]): number | null {
  const known = parts.flatMap(({ residentBytes }) => residentBytes ?? []);
  return known.length === 0 || known.length < parts.length ? null : known.reduce((sum, bytes) => sum + bytes, 0);
}

export function presentResident(bytes: number | null | undefined): string {
  return bytes === null || bytes === undefined ? 'unknown' : formatBytes(bytes);
}
