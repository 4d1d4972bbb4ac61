/** Publishes each request of a client on the tracing channel `dcache:request` of node:diagnostics_channel. */
import { channel, tracingChannel } from 'node:diagnostics_channel';
import type { KvRequest } from '../protocol/requests.js';

/** The context of a trace. Node adds `error` if the request fails. It never contains a value. */
export interface RequestTrace {
  /** The request's type, such as `get`, `set`, `delete`, `transaction` or `scan`. */
  readonly operation: string;
  /** The first key, including the client's prefix, read as UTF-8. */
  readonly key: string | undefined;
  /** The number of steps of a transaction. */
  readonly stepCount: number | undefined;
  /** The host:port of the node that owns the key, or else of the one in use. It is updated when the request ends. */
  readonly address: string;
}

const NAME = 'dcache:request';
/**
 * The type parameters of a channel differ between versions of @types/node, so the declarations must not name it.
 * @internal
 */
export const TRACES = tracingChannel<unknown, RequestTrace>(NAME);
const CHANNELS = ['start', 'end', 'asyncStart', 'asyncEnd', 'error'].map((step) => channel(`tracing:${NAME}:${step}`));

export function isTracing(): boolean {
  return CHANNELS.some(({ hasSubscribers }) => hasSubscribers);
}

export function traced<Reply>(
  request: KvRequest,
  address: () => string,
  execute: () => Promise<Reply>,
): Promise<Reply> {
  const key = 'key' in request ? Buffer.from(request.key).toString() : undefined;
  const stepCount = request.type === 'transaction' ? request.requests.length : undefined;
  const trace = { operation: request.type, key, stepCount, address: address() };
  const executeAndLocate = (): Promise<Reply> => execute().finally(() => (trace.address = address()));
  // The reply bypasses the traced promise, whose result Node would hand to subscribers.
  return new Promise((resolve, reject) => {
    Promise.resolve(TRACES.tracePromise(() => executeAndLocate().then(resolve), trace)).catch(reject);
  });
}
