/**
 * Defines the format of a reply script: the requests that a client sends on one connection to an empty cache, and the
 * replies, line by line.
 *
 * A request is written as its words separated by single spaces, with `''` for an empty word. A reply is written as its
 * bytes, with a space for each line ending except the last. `:~100` stands for a time that changes while the test runs.
 */
import { request } from '../../support/redis-socket.js';

export type Line = readonly [request: string, reply: string];
export type Scripts = Readonly<Record<string, readonly Line[]>>;

export function requestOf(line: string): Buffer {
  return request(...line.split(' ').map((word) => (word === "''" ? '' : word)));
}

/** Formats a reply as the script does. If it matches a pattern, it returns the expected text itself. */
export function shown(reply: string, expected: string): string {
  const text = reply.replaceAll('\r\n', ' ').replace(/ $/, '');
  if (!expected.startsWith(':~') || !/^:\d+$/.test(text)) return text;
  const [time, wanted] = [Number(text.slice(1)), Number(expected.slice(2))];
  // The result depends on the remaining TTL or on the current minute.
  return Math.abs(time - wanted) <= Math.min(0.6 * wanted, 60_000) ? expected : text;
}
