/**
 * What a page asks of a node in the body of a POST: keys do not belong into addresses, which logs, proxies and histories keep.
 *
 * Pages of other places may not ask. Their browser asks first whether JSON may be sent, which nobody allows them. And a page whose own name has been
 * made to lead here names itself in `host`: where everybody may read, only names are taken that are no stranger's.
 */
import type { IncomingMessage } from 'node:http';
import { isIP } from 'node:net';
import { hostname } from 'node:os';
import { LIMITS } from '../base/limits.js';

/** A key in JSON, each byte written out. */
const MAX_BYTES = 6 * LIMITS.maxKeyBytes + 1024;

export class Refusal {
  readonly status: number;
  readonly error: string;

  constructor(status: number, error: string) {
    this.status = status;
    this.error = error;
  }
}

export type Question = Readonly<Record<string, unknown>>;

/** Resolves with the object in the body, or with what is wrong. Rejects when the connection breaks. */
export async function readQuestion(request: IncomingMessage): Promise<Question | Refusal> {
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
    const question: unknown = JSON.parse(Buffer.concat(parts).toString());
    if (typeof question === 'object' && question !== null && !Array.isArray(question)) return { ...question };
  } catch {
    // Said below, without what it was.
  }
  return new Refusal(400, 'the request body is not a JSON object');
}

/** Whether that is a name by which only people of this network know a machine. @param known names of this node */
export function isOwnName(host: string | undefined, known: readonly string[]): boolean {
  const name = (host ?? '')
    .replace(/:\d+$/, '')
    .replace(/^\[(.*)\]$/, '$1')
    .toLowerCase();
  return isIP(name) > 0 || !name.includes('.') || name.endsWith('.localhost') || [...known, hostname()].includes(name);
}
