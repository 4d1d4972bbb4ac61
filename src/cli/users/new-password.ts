/**
 * Reads a user's new password from a file or the terminal. It is never taken as an argument, which other users of the
 * machine and the shell history would see.
 */
import { createInterface } from 'node:readline';
import { Writable } from 'node:stream';
import { DcacheError } from '../../base/errors.js';
import { flagSource, passwordIn, readSecretFile } from '../../net/security/secret-files.js';
import { readValue } from '../flags/read-value.js';

/**
 * Rejects with INVALID_ARGUMENT.
 * @param file A path, or - for stdin.
 */
export async function readPasswordFile(file: string): Promise<string> {
  const source = flagSource('new-password-file');
  const password = passwordIn(file === '-' ? await readValue(undefined, '-') : readSecretFile(file, source), source);
  if (password === '') throw new DcacheError(source.code, `${source.name} is empty`);
  return password;
}

/** Prompts twice on stderr, without echo. Rejects with INVALID_ARGUMENT, also if there is no terminal. */
export async function promptPassword(name: string): Promise<string> {
  if (!process.stdin.isTTY || !process.stderr.isTTY) {
    throw new DcacheError(
      'INVALID_ARGUMENT',
      `there is no terminal to prompt for the password of ${name}: put it in a file, and pass that with ` +
        '--new-password-file',
    );
  }
  const nullOutput = new Writable({ write: (_chunk, _encoding, done) => done() });
  const lines = createInterface({ input: process.stdin, output: nullOutput, terminal: true, historySize: 0 });
  const typed = lines[Symbol.asyncIterator]();
  const ask = async (question: string): Promise<string> => {
    process.stderr.write(question);
    const line = await typed.next();
    process.stderr.write('\n');
    if (line.done === true) throw new DcacheError('CANCELLED', 'no password was entered: nothing was changed');
    return line.value;
  };
  try {
    const password = await ask(`New password of ${name}: `);
    if (password === '') throw new DcacheError('INVALID_ARGUMENT', 'the password is empty: nothing was changed');
    if ((await ask('Repeat the password: ')) === password) return password;
    throw new DcacheError('INVALID_ARGUMENT', 'the passwords do not match: nothing was changed');
  } finally {
    lines.close();
  }
}
