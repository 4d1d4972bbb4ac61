import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { readPasswordFile } from '../../../src/cli/users/new-password.js';

let folder: string;
beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), 'dcache-password-'));
});
afterAll(() => rmSync(folder, { recursive: true }));

const read = (content: string | Uint8Array): Promise<string> => {
  const file = join(folder, 'password');
  writeFileSync(file, content);
  return readPasswordFile(file);
};

test.each(['cherry', 'cherry\n', 'cherry\r\n', '\uFEFFcherry\n'])(
  'the file %j has the password cherry',
  async (content) => {
    expect(await read(content)).toBe('cherry');
  },
);

test('spaces are part of a password', async () => {
  expect(await read(' two words \n')).toBe(' two words ');
});

test.each<[string, string | Uint8Array, string]>([
  ['empty', '', 'is empty'],
  ['only a line end', '\n', 'is empty'],
  ['of several lines', 'cherry\nfig\n', 'has several lines'],
  ['no text', Uint8Array.of(0xff, 0xfe, 1), 'is not text'],
])('a file that is %s is refused', async (_, content, message) => {
  await expect(read(content)).rejects.toMatchObject({
    code: 'INVALID_ARGUMENT',
    message: expect.stringContaining(message) as string,
  });
});

test('a missing file is rejected by name', async () => {
  await expect(readPasswordFile(join(folder, 'nowhere'))).rejects.toThrow(
    /--new-password-file cannot be read: .*nowhere/,
  );
});
