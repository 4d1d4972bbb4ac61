/** Generates values for tests whose result depends on how much memory, disk or traffic the values take. */
import { createHash } from 'node:crypto';

/**
 * Returns incompressible bytes, which are the same for the same seed. Each value needs its own seed, because a
 * dictionary learns what values share. Hex and base64 of these bytes are compressible; a test that needs text starts
 * its nodes with `--compression off`.
 */
export function noise(seed: string | number, bytes: number): Buffer {
  return createHash('shake256', { outputLength: bytes }).update(String(seed)).digest();
}
