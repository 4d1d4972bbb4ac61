/** Publishes each request of a client on the tracing channel `dcache:request` of node:diagnostics_channel. */
import { channel, tracingChannel } from 'node:diagnostics_channel';
import type { KvRequest } from '../core/store/requests.js';

/** The context of a trace. Node adds `error` if the request fails. It never contains a value. */
export interface RequestTrace {
  /** The request's type, such as `get`, `set`, `delete`, `transaction` or `scan`. */
  readonly operation: string;
  /** The first key, including the client's prefix, read as UTF-8. */
  readonly key: string | undefined;
}

const NAME = 'dcache:request';
const TRACES = tracingChannel<unknown, RequestTrace>(NAME);
const CHANNELS = ['start', 'end', 'asyncStart', 'asyncEnd', 'error'].map((step) => channel(`tracing:${NAME}:${step}`));

export function isTracing(): boolean {
  return CHANNELS.some(({ hasSubscribers }) => hasSubscribers);
}

export function traced<Reply>(request: KvRequest, execute: () => Promise<Reply>): Promise<Reply> {
  const trace = { operation: request.type, key: 'key' in request ? Buffer.from(request.key).toString() : undefined };
  // The reply bypasses the traced promise, whose result Node would hand to subscribers.
  return new Promise((resolve, reject) => {
    Promise.resolve(TRACES.tracePromise(() => execute().then(resolve), trace)).catch(reject);
  });
}
