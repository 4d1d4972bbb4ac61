/** Names the keys that an import leaves half written, after a failure or when a signal ends the process. */
import { formatLine } from '../../base/bytes.js';
import { asDcacheError, DcacheError } from '../../base/errors.js';
import { displayName } from '../../protocol/databases.js';

const ADVICE = 'delete it, or import it again';

/** The failure of a write whose key could not be deleted afterwards. */
export class PartialKeyError extends DcacheError {
  readonly warning: string;

  constructor(cause: unknown, key: Uint8Array, obstacle: string) {
    const { code, message } = asDcacheError(cause);
    const warning = `${formatLine(displayName(key))} may be truncated, and was not deleted (${obstacle}): ${ADVICE}`;
    super(code, `${message}; ${warning}`, { cause });
    this.warning = warning;
  }
}

/** Returns the warning for a command that ends while the key is being written. */
export function partialKeyWarning(key: Uint8Array): string {
  return `warning: ${formatLine(displayName(key))} may be truncated: ${ADVICE}`;
}
