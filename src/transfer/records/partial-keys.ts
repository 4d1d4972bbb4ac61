/** Names the keys that an import leaves half written, after a failure or when a signal ends the process. */
import { formatLine, toLatin1 } from '../../base/bytes.js';
import { asDcacheError, DcacheError } from '../../base/errors.js';
import { displayName } from '../../core/store/databases.js';
import { cleanUpOnExit } from '../../platform/system/stop-signals.js';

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

/** Maps each key to the function that cancels its warning. */
const partial = new Map<string, () => void>();

export function markPartial(key: Uint8Array): void {
  const name = toLatin1(key);
  if (partial.has(name)) return;
  const warning = `warning: ${formatLine(displayName(key))} may be truncated: ${ADVICE}\n`;
  partial.set(
    name,
    cleanUpOnExit(() => process.stderr.write(warning)),
  );
}

export function unmarkPartial(key: Uint8Array): void {
  if (partial.size === 0) return;
  const name = toLatin1(key);
  partial.get(name)?.();
  partial.delete(name);
}
