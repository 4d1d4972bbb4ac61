/**
 * The secret that the nodes of a cluster share. TLS 1.3 proves with it that both ends know it, without sending it (a pre-shared key), and
 * encrypts. So nodes need no certificates.
 */
import { hkdfSync } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { DcacheError, reasonOf } from '../base/errors.js';

/** Who listens in can try guesses on a handshake: the secret has to be beyond guessing. */
const MIN_CHARACTERS = 32;
const KEY_BYTES = 32;

/** How a node calls the key when it connects. */
export const SECRET_NAME = 'dcache-node';

/** The key that follows from the file. White space around the secret is no part of it. Throws CONFIG_INVALID. */
export function readClusterSecret(path: string): Buffer {
  let text: string;
  try {
    text = readFileSync(path, 'utf8').trim();
  } catch (error) {
    const reason = reasonOf(error);
    throw new DcacheError('CONFIG_INVALID', `the cluster secret cannot be read: ${reason}`, { cause: error });
  }
  return keyOfSecret(text, path);
}

/** Throws CONFIG_INVALID for a secret that could be guessed. @param source named in the message */
export function keyOfSecret(text: string, source: string): Buffer {
  if (text.length < MIN_CHARACTERS) {
    const way = 'openssl rand -hex 32 generates one';
    throw new DcacheError('CONFIG_INVALID', `${source} must have at least ${MIN_CHARACTERS} characters: ${way}`);
  }
  return Buffer.from(hkdfSync('sha256', text, '', 'dcache between nodes', KEY_BYTES));
}
