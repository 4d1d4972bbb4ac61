/**
 * Encodes and decodes the payload of FUNCTION DUMP, which Redis and Valkey also read.
 *
 *   payload := (245(1 byte) source(string))* version(2 bytes) checksum(8 bytes)
 */
import { toLatin1 } from '../../base/bytes.js';
import { LIMITS } from '../../base/limits.js';
import { crc64 } from './crc64.js';
import { DumpError, DumpReader, lengthBytes } from './dump-strings.js';

export const LIBRARY_OPCODE = 245;
/** The format version of Redis 7.0, which introduced functions. */
const VERSION = 10;
const CHECKSUM_BYTES = 8;
const FOOTER_BYTES = 2 + CHECKSUM_BYTES;

/** @param codes The sources in Latin-1. */
export function encodeLibraries(codes: readonly string[]): Buffer {
  const parts = codes.flatMap((code) => [
    Uint8Array.of(LIBRARY_OPCODE),
    lengthBytes(code.length),
    Buffer.from(code, 'latin1'),
  ]);
  const payload = Buffer.concat([...parts, Uint8Array.of(VERSION, 0), new Uint8Array(CHECKSUM_BYTES)]);
  payload.writeBigUInt64LE(crc64(payload.subarray(0, -CHECKSUM_BYTES)), payload.length - CHECKSUM_BYTES);
  return payload;
}

/** @throws DumpError */
export function decodeLibraries(payload: Buffer): readonly string[] {
  const max = LIMITS.maxRegistryBytes;
  if (payload.length > max)
    throw new DumpError(`ERR the payload has ${payload.length} bytes, at most ${max} are allowed`);
  const end = payload.length - CHECKSUM_BYTES;
  if (payload.length < FOOTER_BYTES || payload.readBigUInt64LE(end) !== crc64(payload.subarray(0, end)))
    throw new DumpError('ERR DUMP payload version or checksum are wrong');
  const body = new DumpReader(payload.subarray(0, -FOOTER_BYTES), max);
  const codes: string[] = [];
  while (!body.isAtEnd) {
    if (body.take(1)[0] !== LIBRARY_OPCODE) throw new DumpError('ERR given type is not a function');
    codes.push(toLatin1(body.string()));
  }
  return codes;
}
