import { expect, test } from 'vitest';
import { parseTestOptions } from '../../bin/tooling/test-options.mjs';

const STEPS = ['lint', 'tests', 'releases'];
const parse = (line: string): unknown => parseTestOptions(line.split(' ').filter(Boolean), STEPS);

test.each([
  ['', { run: 'short', steps: ['lint', 'tests'], vitestArgs: [] }],
  ['--gate', { run: 'gate', seed: 0, soakMinutes: undefined, steps: STEPS }],
  ['--soak 15', { soakMinutes: 15, commit: 'HEAD' }],
  ['--soak 15 --no-seeds', { soakMinutes: 15, hasSeeds: false }],
  ['--soak 15 --commit v1.0.0', { soakMinutes: 15, commit: 'v1.0.0' }],
  ['--only tests --seed=77 test/fuzz', { seed: 77, vitestArgs: ['test/fuzz'] }],
  ['--all --record', { run: 'all', record: true, shard: { index: 1, count: 1 }, steps: STEPS }],
  ['--all --shard=2/6', { shard: { index: 2, count: 6 }, vitestArgs: [] }],
  ['--only tests test/core/raft -t vote', { steps: ['tests'], vitestArgs: ['test/core/raft', '-t', 'vote'] }],
])('npm test accepts "%s"', (line, options) => {
  expect(parse(line)).toMatchObject(options);
});

test.each([
  ['--gate --all', 'only one'],
  ['--soak', 'number of minutes'],
  ['--soak 0', 'number of minutes'],
  ['--soak 15m', 'number of minutes'],
  ['--no-seeds', 'needs --soak'],
  ['--commit HEAD', 'needs --soak'],
  ['--soak 15 --commit', 'takes a revision'],
  ['--soak 15 --gate', 'no other argument'],
  ['--soak 15 test/fuzz', 'no other argument'],
  ['--seed -1', 'from 0 to'],
  ['--shard 1/2', 'needs --all'],
  ['--all --shard 3/2', 'such as 2/6'],
  ['--all --shard 3', 'such as 2/6'],
  ['--gate test/core/raft', '--only tests test/core/raft'],
  ['--record', 'needs --all'],
  ['--only lint,typos', '"typos" is not a step'],
])('npm test refuses "%s"', (line, message) => {
  expect(() => parse(line)).toThrow(message);
});
