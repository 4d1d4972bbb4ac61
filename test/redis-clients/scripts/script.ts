/**
 * What a client sends on one connection to an empty cache, and what it is answered, line by line.
 *
 * A request is its words with single spaces between them, `''` for a word without letters. A reply has its bytes, with a space for each end
 * of a line but the last. `:~100` is a time that goes on while the test runs.
 */
import { request } from '../../support/redis-socket.js';

export type Line = readonly [request: string, reply: string];
export type Scripts = Readonly<Record<string, readonly Line[]>>;

export function requestOf(line: string): Buffer {
  return request(...line.split(' ').map((word) => (word === "''" ? '' : word)));
}

/** The reply as the script has it: the expected text itself if the reply is one that it stands for. */
export function shown(reply: string, expected: string): string {
  const text = reply.replaceAll('\r\n', ' ').replace(/ $/, '');
  if (!expected.startsWith(':~') || !/^:\d+$/.test(text)) return text;
  const [time, wanted] = [Number(text.slice(1)), Number(expected.slice(2))];
  // A part of what is left, or a minute of the calendar.
  return Math.abs(time - wanted) <= Math.min(0.6 * wanted, 60_000) ? expected : text;
}
