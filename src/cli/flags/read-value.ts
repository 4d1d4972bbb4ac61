/** Reads the value that the operator passes to a command as an argument, as a file or on stdin. */
import { isUtf8 } from 'node:buffer';
import { fstatSync, readFileSync } from 'node:fs';
import { readFile, stat } from 'node:fs/promises';
import { DcacheError, reasonOf } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { quoted } from '../../base/shell-words.js';
import { checkValueBytes } from '../../protocol/request-checks.js';

/**
 * Reads the value from the argument or the file, or from stdin if both are omitted.
 * @param file A path, or - to read stdin unconditionally.
 */
export async function readValue(argument: string | undefined, file: string | undefined): Promise<Buffer> {
  if (argument !== undefined && file !== undefined) {
    throw new DcacheError('INVALID_ARGUMENT', 'give the value as an argument or with --file, not both');
  }
  if (argument !== undefined) return Buffer.from(argument);
  if (file === '-') return readStdin();
  if (file !== undefined) return readFileOrThrow(file);
  if (process.stdin.isTTY) throw noValue('give it as an argument, with --file, or on stdin');
  if (isPartlyRead()) {
    throw noValue(
      'stdin is a file that another process also reads, such as the input of a loop; --file - reads the rest of it',
    );
  }
  return readStdin();
}

/**
 * Works like `readValue`, for a value that replaces another. It rejects implicit empty input, since a script with an
 * empty variable or pipe would destroy the old value.
 */
export async function readNewValue(
  key: string,
  argument: string | undefined,
  file: string | undefined,
): Promise<Buffer> {
  const [name, ...rest] = key.split('=');
  const isPair = argument === undefined && file === undefined && rest.length > 0;
  if (isPair && process.stdin.isTTY) throw notPair(name, rest);
  const value = await readValue(argument, file);
  const isIntentional = argument !== undefined || file !== undefined || value.length > 0 || fstatSync(0).isFile();
  if (!isIntentional && isPair) throw notPair(name, rest);
  if (!isIntentional) throw noValue('stdin is empty. Write an empty value as ""');
  return value;
}

/**
 * Returns a note that a multi-line value came from stdin: in a loop over piped lines, a forgotten value consumes the
 * rest of the list, and only the operator can recognise that. Returns undefined if the value is not multi-line text or
 * was clearly intended.
 */
export function pipedNote(value: Buffer, argument: string | undefined, file: string | undefined): string | undefined {
  const isGiven = argument !== undefined || file !== undefined || fstatSync(0).isFile();
  const lineEnd = value.indexOf('\n');
  if (isGiven || lineEnd < 0 || lineEnd === value.length - 1 || !isUtf8(value)) return undefined;
  return `the value came from stdin: several lines, ${value.length} bytes`;
}

function noValue(advice: string): DcacheError {
  return new DcacheError('INVALID_ARGUMENT', `no value: ${advice}`);
}

function notPair(name = '', rest: readonly string[]): DcacheError {
  return noValue(`key and value are separate arguments: dcache kv set ${quoted(name)} ${quoted(rest.join('='))}`);
}

/** Returns whether stdin is a file whose offset is not 0. This is detectable only on Linux. */
function isPartlyRead(): boolean {
  if (process.platform !== 'linux' || !fstatSync(0).isFile()) return false;
  return !/^pos:\s*0$/m.test(readFileSync('/proc/self/fdinfo/0', 'latin1'));
}

async function readStdin(): Promise<Buffer> {
  const parts: Buffer[] = [];
  let bytes = 0;
  for await (const part of process.stdin) {
    parts.push(Buffer.from(part as Uint8Array));
    bytes += (part as Uint8Array).length;
    if (bytes > LIMITS.maxValueBytes) {
      throw new DcacheError(
        'VALUE_TOO_LARGE',
        `stdin exceeds the value size limit of ${LIMITS.maxValueBytes} bytes; split it over several keys`,
      );
    }
  }
  return Buffer.concat(parts);
}

async function readFileOrThrow(file: string): Promise<Buffer> {
  try {
    checkValueBytes((await stat(file)).size);
    return await readFile(file);
  } catch (error) {
    if (error instanceof DcacheError) throw error;
    const reason = reasonOf(error);
    throw new DcacheError('INVALID_ARGUMENT', `--file cannot be read: ${reason}`, { cause: error });
  }
}
