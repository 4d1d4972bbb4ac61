/** Decompresses gzipped input files. */
import { pipeline } from 'node:stream';
import { createGunzip } from 'node:zlib';
import { DcacheError } from '../../base/errors.js';

export const GZIP_MAGIC = '\x1f\x8b';
const CHUNK_BYTES = 256 * 1024;

/** Yields the decompressed bytes. Throws DATA_CORRUPT if the gzip stream is truncated or damaged. */
export async function* gunzip(name: string, chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer, void, undefined> {
  try {
    // An error of either stream reaches the reader of the last.
    yield* pipeline(chunks, createGunzip({ chunkSize: CHUNK_BYTES }), () => undefined);
  } catch (error) {
    if (!(error instanceof Error && 'code' in error && String(error.code).startsWith('Z_'))) throw error;
    const problem = error.code === 'Z_BUF_ERROR' ? 'truncated' : `damaged (${error.message})`;
    throw new DcacheError('DATA_CORRUPT', `${name}: the gzip file is ${problem}`, { cause: error });
  }
}
