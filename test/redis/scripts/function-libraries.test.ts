import { expect, test } from 'vitest';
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
  const [one, other] = fakeRegistries().map((registry) => new FunctionLibraries(registry));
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

test('the total cost of loading the libraries is limited', async () => {
  const [libraries] = fakeRegistries().map((registry) => new FunctionLibraries(registry));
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
