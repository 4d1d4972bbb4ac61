/** Values as terminals show them. */
import { presentTime } from '../../base/amounts.js';
import { presentValue } from '../../base/bytes.js';

/** "29500 ms", or "for ever". */
export function presentTtl(ttlMs: number | null): string {
  return ttlMs === null ? 'for ever' : `${ttlMs} ms`;
}

/** As presentTtl, with "59 min" behind it where a person reads it. Programs have taken the milliseconds from it since the first release. */
export function readableTtl(ttlMs: number | null): string {
  return ttlMs === null || ttlMs < 60_000 ? presentTtl(ttlMs) : `${presentTtl(ttlMs)} (${presentTime(ttlMs)})`;
}

/** For a file or another program the bytes as they are; for a terminal with a line end, and not at all if they are no text. */
export function printValue(name: string, value: Uint8Array): void {
  if (!process.stdout.isTTY) process.stdout.write(value);
  else if (isShowable(value))
    process.stdout.write(`${Buffer.from(value).toString()}${value.at(-1) === 10 ? '' : '\n'}`);
  else
    process.stderr.write(`${name} has ${value.length} bytes of binary data: write them to a file with > or --output\n`);
}

/** Whether a terminal shows it as it is: UTF-8 without control characters but tabs and line ends. */
function isShowable(bytes: Uint8Array): boolean {
  const shown = presentValue(bytes);
  return 'value' in shown && !/[^\P{Cc}\t\r\n]/u.test(shown.value);
}
