import { expect, test } from 'vitest';
import { slotOf } from '../../../src/base/slots.js';
import { ownerOf, ownSlots, slotRanges, type SlotOwners } from '../../../src/redis/client/slot-owners.js';
import { COMMANDS } from '../../../src/redis/commands/command-table.js';
import { arg, type Command } from '../../../src/redis/definition/command.js';
import { redirection } from '../../../src/redis/server/redirection.js';
import { extractKeys } from '../../../src/redis/spec/key-arguments.js';

const [a, b, c] = ['a', 'b', 'c'].map((id, i) => ({ id, host: '10.0.0.1', port: 7601 + i })) as [Owner, Owner, Owner];
type Owner = SlotOwners['self'];
const OWNERS: SlotOwners = { self: a, byPartition: [a, a, b, c, a, b], epoch: 7 };

const words = (text: string): Buffer[] => text.split(' ').map((word) => Buffer.from(word));
function commandOf(name: string): Command {
  const command = COMMANDS.get(name);
  return command ?? expect.fail(`${name} is a command`);
}
const keysOf = (request: string): string[] => {
  const [name, ...args] = words(request);
  return extractKeys(commandOf(String(name)), args).map(String);
};

test('every slot is listed once, in order, in ranges with one owner', () => {
  const runs = slotRanges(OWNERS);
  expect(runs.map(({ owner }) => owner.id).join('')).toBe('abcab');
  expect(runs[0]?.first).toBe(0);
  expect(runs.at(-1)?.last).toBe(16_383);
  runs.slice(1).forEach(({ first }, i) => expect(first).toBe((runs[i]?.last ?? 0) + 1));
  for (const { first, last, owner } of runs) {
    expect([ownerOf(OWNERS, first), ownerOf(OWNERS, last)]).toEqual([owner, owner]);
  }
  expect(ownSlots(OWNERS)).toEqual([
    { first: 0, last: 5_461 },
    { first: 10_923, last: 13_653 },
  ]);
});

test('keys are found at their positions in the command', () => {
  expect(keysOf('get k')).toEqual(['k']);
  expect(keysOf('set k v EX 5')).toEqual(['k']);
  expect(keysOf('mset a 1 b 2')).toEqual(['a', 'b']);
  expect(keysOf('del a b c')).toEqual(['a', 'b', 'c']);
  expect(keysOf('ping')).toEqual([]);
});

test('a request for keys of one slot is sent to its owner, any other is served', () => {
  const redirect = (request: string): string | undefined => {
    const args = words(request);
    return redirection(OWNERS, commandOf(String(arg(args, 0))), args.slice(1));
  };
  const keys = Array.from({ length: 100 }, (_, i) => `key:${i}`);
  const [ours = '', theirs = ''] = [a, b].map((owner) =>
    keys.find((key) => ownerOf(OWNERS, slotOf(Buffer.from(key))) === owner),
  );
  expect(redirect(`get ${ours}`)).toBeUndefined();
  expect(redirect(`get ${theirs}`)).toBe(`MOVED ${slotOf(Buffer.from(theirs))} 10.0.0.1:7602`);
  expect(redirect(`mget {${theirs}}1 {${theirs}}2`)).toBe(redirect(`get ${theirs}`));
  expect(redirect(`mget ${theirs} ${ours}`)).toBeUndefined();
  expect(redirect('dbsize')).toBeUndefined();
});
