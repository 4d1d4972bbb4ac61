/**
 * This module handles the secret that the nodes of a cluster share. TLS 1.3 uses it as a pre-shared key: it proves that
 * both ends know the secret without sending it, and encrypts the connection. Nodes therefore need no certificates.
 */
import { hkdfSync } from 'node:crypto';
import { DcacheError } from '../../base/errors.js';

/**
 * The minimum length of the secret. An eavesdropper can test guesses against a handshake, so it must be unguessable.
 */
const MIN_CHARACTERS = 32;
const KEY_BYTES = 32;

/** The PSK identity that a node sends when it connects. */
export const PSK_IDENTITY = 'dcache-node';

/**
 * Derives the key from a secret. Throws CONFIG_INVALID if the secret is short enough to be guessed.
 * @param source The origin of the secret, for the error message.
 */
export function deriveKey(text: string, source: string): Buffer {
  if (text.length < MIN_CHARACTERS) {
    const remedy = 'openssl rand -hex 32 generates one';
    throw new DcacheError('CONFIG_INVALID', `${source} must have at least ${MIN_CHARACTERS} characters: ${remedy}`);
  }
  return Buffer.from(hkdfSync('sha256', text, '', 'dcache between nodes', KEY_BYTES));
}
