/** Defines the failure to decompress a record, which fails one request and never the node (I77 e). */
import { DcacheError } from '../../base/errors.js';

/** Records are read before a change writes anything, so the store is intact after this error. */
export class UndecodableValue extends DcacheError {
  constructor(message: string) {
    super('CHECKSUM_MISMATCH', message);
  }
}

/** Returns undefined if `read` meets such a record. The compressor has reported it by then. */
export function unlessUndecodable<Result>(read: () => Result): Result | undefined {
  try {
    return read();
  } catch (error) {
    if (error instanceof UndecodableValue) return undefined;
    throw error;
  }
}
