/** Formats values for terminals. */
import { formatDuration } from '../../base/amounts.js';
import { formatValue } from '../../base/bytes.js';

/** Formats a TTL as "29500 ms" or "for ever". */
export function formatTtl(ttlMs: number | null): string {
  return ttlMs === null ? 'for ever' : `${ttlMs} ms`;
}

/**
 * Formats a TTL like `formatTtl`, followed by a readable form such as "59 min". Scripts have parsed the milliseconds
 * from this output since the first release.
 */
export function readableTtl(ttlMs: number | null): string {
  return ttlMs === null || ttlMs < 60_000 ? formatTtl(ttlMs) : `${formatTtl(ttlMs)} (${formatDuration(ttlMs)})`;
}

/** Writes the raw bytes to a file or pipe. On a terminal it adds a newline, and does not print binary data. */
export function printValue(name: string, value: Uint8Array): void {
  if (!process.stdout.isTTY) process.stdout.write(value);
  else if (isPrintable(value))
    process.stdout.write(`${Buffer.from(value).toString()}${value.at(-1) === 10 ? '' : '\n'}`);
  else
    process.stderr.write(`${name} has ${value.length} bytes of binary data: write them to a file with > or --output\n`);
}

/**
 * Returns whether a terminal can display the bytes unchanged: UTF-8 without control characters other than tabs and line
 * breaks.
 */
function isPrintable(bytes: Uint8Array): boolean {
  const shown = formatValue(bytes);
  return 'value' in shown && !/[^\P{Cc}\t\r\n]/u.test(shown.value);
}
