/** Feeds the commands of a port to its MONITOR clients. One that does not read them is disconnected, like a subscriber. */
import { DcacheError } from '../../base/errors.js';
import { ITEMS_PER_SLICE } from '../../base/paced.js';
import type { AuthContext } from '../../service/access.js';

export const MAX_MONITORS = 16;
/** The arguments of one command are cut off after this many bytes. */
const LINE_BYTES = 4 * 1024;
/** These commands may carry a password. */
const SENSITIVE_COMMANDS: ReadonlySet<string> = new Set(['auth', 'hello', 'acl', 'config']);
const ESCAPES: Readonly<Record<string, string>> = { '\\': '\\\\', '"': '\\"', '\n': '\\n', '\r': '\\r', '\t': '\\t' };

export interface Monitor {
  readonly authContext: AuthContext;
  readonly connection: { push(bytes: Uint8Array): void; disconnect(): void };
}

interface Sender {
  readonly database: number;
  readonly address: string;
}

export function feedMonitors(
  monitors: ReadonlySet<Monitor>,
  { database, address }: Sender,
  name: string,
  words: readonly Buffer[],
): void {
  const shown = SENSITIVE_COMMANDS.has(name) ? `"${name}" "(redacted)"` : quoted(words);
  const line = Buffer.from(`+${(Date.now() / 1000).toFixed(6)} [${database} ${address}] ${shown}\r\n`, 'latin1');
  for (const monitor of monitors) {
    if (mayMonitor(monitor.authContext)) monitor.connection.push(line);
    else monitor.connection.disconnect();
  }
}

/** A monitor sees all keys and values, and loses that right with its role. */
export function mayMonitor(authContext: AuthContext): boolean {
  try {
    authContext.requireRole('admin');
    return (authContext.user?.prefixes.length ?? 0) === 0;
  } catch (error) {
    if (error instanceof DcacheError) return false;
    throw error;
  }
}

function quoted(words: readonly Buffer[]): string {
  const parts: string[] = [];
  let left = LINE_BYTES;
  for (const word of words.slice(0, ITEMS_PER_SLICE)) {
    const text = word
      .toString('latin1', 0, left)
      .replace(/[^ -~]|["\\]/g, (char) => ESCAPES[char] ?? `\\x${char.charCodeAt(0).toString(16).padStart(2, '0')}`);
    parts.push(`"${text}${word.length > left ? `... (${word.length - left} more bytes)` : ''}"`);
    left -= word.length + 1;
    if (left <= 0) break;
  }
  if (parts.length < words.length) parts.push(`"... (${words.length - parts.length} more arguments)"`);
  return parts.join(' ');
}
