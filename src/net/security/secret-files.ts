/** Reads the files that hold passwords, cluster secrets and TLS keys, so that every command and node reads them alike. */
import { readFileSync } from 'node:fs';
import { DcacheError, type ErrorCode, reasonOf } from '../../base/errors.js';

/** Names a file in errors. */
export interface SecretSource {
  /** The flag, or a phrase such as "the cluster secret". */
  readonly name: string;
  readonly code: ErrorCode;
}

export function flagSource(flag: string): SecretSource {
  return { name: `--${flag}`, code: 'INVALID_ARGUMENT' };
}

export function readSecretFile(path: string, { name, code }: SecretSource): Buffer {
  try {
    return readFileSync(path);
  } catch (cause) {
    // The reason would repeat the path.
    if (/\n|-----BEGIN |^[0-9a-f]{32,}$/i.test(path))
      throw new DcacheError(code, `${name} cannot be read: give the path of a file, and not its content`);
    throw new DcacheError(code, `${name} cannot be read: ${reasonOf(cause)}`, { cause });
  }
}

/** Any bytes are a secret. Surrounding white space and a byte-order mark of UTF-8 are no part of it. */
export function clusterSecretIn(file: Buffer): string {
  return file.toString().trim();
}

/** Returns the text without the byte-order mark and the final line break that editors and shells add. */
export function passwordIn(file: Buffer, { name, code }: SecretSource): string {
  const isUtf16 = file[0] === 0xff && file[1] === 0xfe;
  let text: string;
  try {
    text = new TextDecoder(isUtf16 ? 'utf-16le' : 'utf-8', { fatal: true }).decode(file).replace(/\r?\n$/, '');
  } catch {
    throw new DcacheError(code, `${name} is not text in UTF-8 or UTF-16`);
  }
  if (/[\r\n]/.test(text)) throw new DcacheError(code, `${name} has several lines; a password must be one line`);
  return text;
}
