import { expect, test } from 'vitest';
import { COMMANDS } from '../../../src/redis/commands/command-table.js';
import { unsupportedReason } from '../../../src/redis/spec/unsupported-commands.js';

test('no implemented command is listed as unsupported', () => {
  expect([...COMMANDS.keys()].filter((name) => unsupportedReason(name) !== undefined)).toEqual([]);
});
