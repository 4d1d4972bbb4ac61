import { expect, test } from 'vitest';
import { adviceFor, noSuchCommand } from '../../../src/cli/hints/command-suggestions.js';
import { normalizeArgv } from '../../../src/cli/flags/typed-arguments.js';

const KV = 'append clear del dump exists expire get incr load mget mset persist scan set ttl'.split(' ');
const CLUSTER = 'add map recover remove restart scrub start status'.split(' ');
const NAMES = [
  ...['run', 'compare', 'report'].map((name) => `bench ${name}`),
  ...CLUSTER.map((name) => `cluster ${name}`),
  ...['completion', 'demo', 'doctor'],
  ...KV.map((name) => `kv ${name}`),
  'node start',
  ...['list', 'remove', 'set'].map((name) => `user ${name}`),
];

test.each([
  ['get fruit', 'kv get'],
  ['set fruit cherry', 'kv set'],
  ['GET fruit', 'kv get'],
  ['KV GET fruit', 'kv get'],
  ['del fruit', 'kv del'],
  ['status', 'cluster status'],
  ['info', 'cluster status'],
  ['node status', 'cluster status'],
  ['start', 'cluster start'],
  ['ls', 'kv scan'],
  ['kv ls', 'kv scan'],
  ['kv keys user:', 'kv scan'],
  ['kv decr visits', 'kv incr KEY -- -1'],
  ['kv delete fruit', 'kv del'],
  ['kv rm fruit', 'kv del'],
  ['kv put fruit cherry', 'kv set'],
  ['kv flush', 'kv clear'],
  ['flushall', 'kv clear'],
  ['kv gte fruit', 'kv get'],
  ['clutser status', 'cluster status'],
  ['dotcor', 'doctor'],
  ['user add ann', 'user set'],
  ['users list', 'user list'],
  ['user rm ann', 'user remove'],
  ['user ls', 'user list'],
  ['list', 'kv scan'],
  ['remove fruit', 'cluster remove'],
])('`%s` means `%s`', (typed, meant) => {
  expect(adviceFor(typed.split(' '), NAMES)).toBe(`did you mean "dcache ${meant}"?`);
});

test('no destructive command is suggested by spelling alone', () => {
  for (const typed of [
    'kv dle',
    'kv dels',
    'kv claer',
    'kv expie',
    'cluster remvoe',
    'cluster restat',
    'kv de',
    'kv cler',
    'user remvoe',
  ]) {
    expect(adviceFor(typed.split(' '), NAMES), typed).not.toMatch(/del"|clear"|expire"|remove"|restart"|recover"/);
  }
});

test('a command for stopping gets instructions', () => {
  for (const typed of ['stop', 'node stop', 'cluster stop'])
    expect(adviceFor(typed.split(' '), NAMES)).toContain('Ctrl-C');
});

test('an unrecognisable command gets the list of commands', () => {
  expect(adviceFor(['kv', 'frobnicate'], NAMES)).toMatch(/^available: kv append, .*kv ttl$/);
  expect(adviceFor(['frobnicate'], NAMES)).toContain('dcache --help');
});

test.each([
  ['help', '--help'],
  ['-h', '--help'],
  ['help kv get', 'kv get --help'],
  ['kv help', 'kv --help'],
  ['kv help get', 'kv get --help'],
  ['kv get -h', 'kv get --help'],
  ['version', '--version'],
  ['-v', '--version'],
  ['--json kv get word', 'kv get word --json'],
  ['-e 127.0.0.1:7101 --json kv get word -- -x', 'kv get word -e 127.0.0.1:7101 --json -- -x'],
  ['--endpoints=a:1 kv scan', 'kv scan --endpoints=a:1'],
  ['kv set help version', 'kv set help version'],
  ['kv set k -- -h', 'kv set k -- -h'],
  ['--version', '--version'],
  ['', ''],
])('`%s` is interpreted as `%s`', (typed, taken) => {
  expect(normalizeArgv(typed.split(' ').filter(Boolean), ['kv'])).toEqual(taken.split(' ').filter(Boolean));
});

test.each(['node start', 'doctor'])('`%s` with a stray argument is not suggested in its own place', (name) => {
  const { message } = noSuchCommand([...name.split(' '), 'ecc'], ['node:start', 'doctor']);
  expect(message).toContain(`"dcache ${name}" does not take the argument "ecc"`);
});
