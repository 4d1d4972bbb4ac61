/**
 * Reads the web dashboard's requests from POST bodies. Keys do not belong in URLs, which logs, proxies and browser
 * histories retain.
 *
 * Cross-origin pages are refused. Their browser sends a CORS preflight before posting JSON, which is never granted. A
 * page that uses DNS rebinding reveals its own name in `host`, so where anonymous reads are allowed, only host names
 * that no outsider can control are accepted.
 */
import type { IncomingMessage } from 'node:http';
import { isIP } from 'node:net';
import { hostname } from 'node:os';
import { LIMITS } from '../../base/limits.js';

/** The body size limit, which fits a key in JSON with every byte escaped. */
const MAX_BYTES = 6 * LIMITS.maxKeyBytes + 1024;

export class Refusal {
  readonly status: number;
  readonly error: string;

  constructor(status: number, error: string) {
    this.status = status;
    this.error = error;
  }
}

export type HttpQuery = Readonly<Record<string, unknown>>;

/** Resolves with the JSON object in the body, or with a refusal. Rejects if the connection breaks. */
export async function readQuery(request: IncomingMessage): Promise<HttpQuery | Refusal> {
  if (!/^application\/json\b/i.test(request.headers['content-type'] ?? '')) {
    return new Refusal(415, 'send JSON, with the header content-type: application/json');
  }
  const parts: Buffer[] = [];
  let bytes = 0;
  for await (const part of request as AsyncIterable<Buffer>) {
    bytes += part.length;
    if (bytes > MAX_BYTES) return new Refusal(413, `the request body is limited to ${MAX_BYTES} bytes`);
    parts.push(part);
  }
  try {
    const query: unknown = JSON.parse(Buffer.concat(parts).toString());
    if (typeof query === 'object' && query !== null && !Array.isArray(query)) return { ...query };
  } catch {
    // The error is reported below, without echoing the input.
  }
  return new Refusal(400, 'the request body is not a JSON object');
}

/**
 * Returns whether the host is a name that only the local network can use for a machine.
 * @param known The names of this node.
 */
export function isOwnName(host: string | undefined, known: readonly string[]): boolean {
  const name = (host ?? '')
    .replace(/:\d+$/, '')
    .replace(/^\[(.*)\]$/, '$1')
    .toLowerCase();
  return isIP(name) > 0 || !name.includes('.') || name.endsWith('.localhost') || [...known, hostname()].includes(name);
}
