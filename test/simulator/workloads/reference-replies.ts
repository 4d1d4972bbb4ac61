/** Compares the replies of the Redis port with those of a reference store. */
import { normalize, parse } from '../../redis-clients/differential/comparable-replies.js';
import type { Words } from '../../redis-clients/differential/workload.js';
import { decodeReply } from '../../support/redis-replies.js';
import { itemsOf, NO_REPLY } from '../redis/redis-client.js';

const READS: Readonly<Record<string, readonly string[]>> = {
  string: ['GET'],
  hash: ['HGETALL'],
  set: ['SMEMBERS'],
  zset: ['ZRANGE', '0', '-1', 'WITHSCORES'],
  list: ['LRANGE', '0', '-1'],
  stream: ['XRANGE', '-', '+'],
  'ReJSON-RL': ['JSON.GET'],
};

/** Returns the commands that read everything about a key, given the reply to its TYPE. */
export function readsOfKey(key: string, typeReply: string): readonly Words[] {
  const [name = '', ...args] = READS[String(decodeReply(typeReply))] ?? ['TYPE'];
  return [
    [name, key, ...args],
    ['PEXPIRETIME', key],
  ];
}

/** Returns one reply for each command of a unit, given the replies to all that was sent for it. */
export function resultsOf(replies: readonly string[]): readonly string[] {
  const reply = replies.at(-1) ?? NO_REPLY;
  return replies.length > 1 && reply.startsWith('*') ? itemsOf(reply) : [reply];
}

/** Returns undefined if the replies mean the same as the expected ones. */
export function differenceOfReplies(
  commands: readonly Words[],
  replies: readonly string[],
  expected: readonly string[],
  isScript = false,
): string | undefined {
  const shown = (all: readonly string[]): string => {
    const text = JSON.stringify(all.map((reply, i) => normalize(commands[i] ?? [], parse(reply))));
    // Lua has one value for both kinds of null.
    return isScript ? text.replaceAll('"*-1"', () => '"$-1"') : text;
  };
  const [actual, wanted] = [shown(replies), isScript ? withDoubles(shown(expected)) : shown(expected)];
  return actual === wanted ? undefined : difference(actual, wanted);
}

export function describeCommands(commands: readonly Words[]): string {
  return commands
    .map((words) => words.map((word) => word.slice(0, 24)).join(' '))
    .join('; ')
    .replaceAll(/[^ -~]/g, '?');
}

/** Shows two long texts from just before their first difference. */
function difference(actual: string, expected: string): string {
  let at = 0;
  while (actual[at] === expected[at]) at++;
  return [actual, expected].map((text) => text.slice(Math.max(0, at - 30), at + 70)).join(' instead of ');
}

/** Rounds the integers of replies to doubles, as Lua does. 2^63 is then out of range, and becomes the smallest integer. */
function withDoubles(replies: string): string {
  return replies.replaceAll(/":(-?\d+)"/g, (_, digits: string) => `":${BigInt.asIntN(64, BigInt(Number(digits)))}"`);
}
