/** Computes the CRC-32C (Castagnoli, RFC 3720 appendix B.4) of the Raft log and its snapshots. */
import { loadAddon } from '../addons/load-addon.js';

/**
 * Returns the CRC-32C of `bytes` as an unsigned 32-bit integer. The bytes are borrowed during the call.
 * @param previous The CRC of the preceding bytes, to compute one checksum over several pieces.
 */
export function crc32c(bytes: Uint8Array, previous = 0): number {
  return loadAddon('@node-rs/crc32').crc32c(bytes, previous);
}
