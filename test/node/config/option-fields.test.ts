import { expect, test } from 'vitest';
import { parseConfig } from '../../../src/node/config/config-file.js';
import { readOptions } from '../../../src/node/config/option-fields.js';

const fromFile = (options: object): object => ({
  ...parseConfig('node.json', JSON.stringify(options)),
  origins: undefined,
});

test.each([
  [{ 'max-memory': '64mb' }, { maxMemory: '64mb' }],
  [
    { maxmemory: 1024, BASE_PORT: '9100' },
    { maxMemory: 1024, basePort: 9100 },
  ],
  [
    { zone: 1, insecure: 'false', peers: ['n1=a:1'] },
    { zone: '1', insecure: false, peers: ['n1=a:1'] },
  ],
])('the options %j are read as in a file', (given, expected) => {
  expect(readOptions(given)).toEqual(expected);
  expect(fromFile(given)).toEqual(expected);
});

test.each([
  [{ maxMemry: '64mb' }, 'unknown field "maxMemry"; did you mean maxMemory?'],
  [{ maxMemory: '1gb', 'max-memory': '2gb' }, 'maxMemory is set twice'],
  [{ nodes: 1.5 }, 'nodes must be a whole number'],
  [{ peers: 'n1=a:1' }, 'peers must be a list'],
  [{ insecure: 'no' }, 'insecure must be true or false'],
])('the options %j are refused as in a file', (given, problem) => {
  expect(() => readOptions(given)).toThrow(problem);
  expect(() => fromFile(given)).toThrow(problem);
});

test('options without a value are absent, and those that are not settings are kept', () => {
  expect(readOptions({ zone: undefined, id: null, configFile: 'a.yaml' })).toStrictEqual({ configFile: 'a.yaml' });
});

test.each([undefined, 'node.yaml', [[]]])('%j is refused as options', (given) => {
  expect(() => readOptions(given)).toThrow('expected an object of settings');
});
