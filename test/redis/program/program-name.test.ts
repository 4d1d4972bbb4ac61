import { expect, test } from 'vitest';
import { fromLatin1 } from '../../../src/base/bytes.js';
import { finished } from '../../../src/base/paced.js';
import { asStagedProgram } from '../../../src/protocol/staged-program.js';
import { COMMANDS } from '../../../src/redis/commands/command-table.js';
import { encodeCommands, encodeProgram } from '../../../src/redis/program/program.js';
import { encodeBatch } from '../../../src/redis/program/program-batch.js';
import { programName } from '../../../src/redis/program/program-name.js';

const listOf = (...lines: string[]): Uint8Array =>
  encodeCommands({ watched: [], commands: lines.map((line) => line.split(' ').map(fromLatin1)), protocol: 2 });
const SORT = listOf('sort k');

test.each([
  ['a command', 'sort', SORT],
  ['a batch', 'sort', encodeBatch([{ script: { program: SORT, readsOnly: true }, digest: '', indexes: [0] }])],
  ['a staged command', 'sort', finished(asStagedProgram([fromLatin1('k')], SORT))],
  ['a transaction', 'exec', listOf('get k', 'get k')],
  ['an unknown command', 'exec', listOf('<b> k')],
  ['a script', 'eval', encodeProgram({ text: fromLatin1('return 1'), args: [], protocol: 2 })],
  ['a truncated program', 'eval', SORT.subarray(0, 5)],
])('%s is scheduled as %s', (_, name, program) => {
  expect(programName({ program, readsOnly: true }, COMMANDS)).toBe(name);
});
