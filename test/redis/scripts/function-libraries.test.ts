import { describe, expect, test } from 'vitest';
import { finished } from '../../../src/base/paced.js';
import {
  decodeMemberCommand,
  decodeMembers,
  encodeMemberCommand,
  encodeMembers,
} from '../../../src/core/cluster/membership/member-codec.js';
import { applyMemberCommand, NO_MEMBERS } from '../../../src/core/cluster/membership/members.js';
import { FunctionLibraries, parseLibrary } from '../../../src/redis/scripts/function-libraries.js';
import { fakeRegistries } from '../../support/fake-registries.js';

const code = (library: string, name: string): string =>
  `#!lua name=${library}\nredis.register_function('${name}', function() end)`;

test('a load that conflicts with that of another node is validated again', async () => {
  const [one, other] = fakeRegistries().map((registry) => new FunctionLibraries(registry, false));
  const results = await Promise.allSettled([
    one?.load([code('a', 'f')], 'append'),
    other?.load([code('b', 'F')], 'append'),
    other?.load([code('c', 'g')], 'append'),
  ]);
  expect(results).toMatchObject([
    { value: ['a'] },
    { reason: { message: 'ERR Function F already exists' } },
    { value: ['c'] },
  ]);
  expect(one?.all.map(({ name }) => name)).toEqual(['a', 'c']);
});

describe('a change that a cluster client sends to every primary', () => {
  const SHOP = [code('shop', 'f')];
  const open = (acceptsRepeats = true): FunctionLibraries[] =>
    fakeRegistries().map((registry) => new FunctionLibraries(registry, acceptsRepeats));
  const outcome = (change: Promise<unknown>): Promise<string> =>
    change.then(
      () => 'OK',
      (error: Error) => error.message,
    );
  type Send = (nodes: FunctionLibraries[], change: (node: FunctionLibraries) => Promise<unknown>) => Promise<string[]>;
  const atOnce: Send = (nodes, change) => Promise.all(nodes.map((node) => outcome(change(node))));
  const inTurn: Send = async (nodes, change) => {
    const outcomes: string[] = [];
    for (const node of nodes) outcomes.push(await outcome(change(node)));
    return outcomes;
  };

  test.each([
    ['at once', atOnce],
    ['in turn', inTurn],
  ])('%s succeeds once at each, as in a Valkey cluster', async (_, send) => {
    const nodes = open();
    const everywhere = (text: string): string[] => nodes.map(() => text);
    for (let round = 0; round < 2; round++) {
      expect(await send(nodes, (node) => node.load(SHOP, 'append'))).toEqual(everywhere('OK'));
      expect(await send(nodes, (node) => node.load(SHOP, 'append'))).toEqual(
        everywhere("ERR Library 'shop' already exists"),
      );
      expect(await send(nodes, (node) => node.delete('shop'))).toEqual(everywhere('OK'));
      expect(await send(nodes, (node) => node.delete('shop'))).toEqual(everywhere('ERR Library not found'));
    }
  });

  test('does not let other code replace a library', async () => {
    const [one, other] = open();
    await one?.load(SHOP, 'append');
    await expect(other?.load([code('shop', 'g')], 'append')).rejects.toThrow('already exists');
  });

  test('is refused the second time at the plain port', async () => {
    expect(await inTurn(open(false).slice(0, 2), (node) => node.load(SHOP, 'append'))).toEqual([
      'OK',
      "ERR Library 'shop' already exists",
    ]);
  });
});

test('the total cost of loading the libraries is limited', async () => {
  const [libraries] = fakeRegistries().map((registry) => new FunctionLibraries(registry, false));
  const slow = Array.from({ length: 4_000 }, (_, i) => `${code(`a${i}`, `f${i}`)} for i = 1, 100000 do end`);
  await expect(libraries?.load(slow, 'append')).rejects.toThrow('together take too long');
  expect(libraries?.all).toEqual([]);
});

test.each([
  ['return 1', 'Missing library metadata'],
  ['#!js name=a\n', "Engine 'js' not found"],
  ['#!lua name=a\nreturn 1', 'No functions registered'],
  ['#!lua name=a\nwhile true do end', 'FUNCTION LOAD timeout'],
  ["#!lua name=a\nredis.call('PING')", "nonexistent global variable 'call'"],
  ['#!lua name=a\nmath.random()', "nonexistent global variable 'math'"],
  ["#!lua name=a\nserver.register_function{function_name='f', callback=function() end, flags={'x'}}", 'unknown flag'],
])('%j is refused', (source, problem) => {
  expect(() => finished(parseLibrary(source))).toThrow(problem);
});

test.each([{}, { persist: 'always' } as const])(
  'the registry survives the log and a snapshot beside %j',
  (settings) => {
    const command = {
      type: 'registry',
      change: { revision: 0, changeId: 'id', entries: [['name', '\xff\0']] },
    } as const;
    const before = { ...NO_MEMBERS, version: 9, keyEvents: '', ...settings };
    const members = applyMemberCommand(before, decodeMemberCommand(encodeMemberCommand(command)));
    expect(decodeMembers(encodeMembers(members))).toEqual({ ...before, registry: { ...command.change, revision: 1 } });
    expect(applyMemberCommand(members, command)).toEqual(members);
  },
);
