/** Publishes each call of a client on the tracing channel `dcache:request` of node:diagnostics_channel. */
import { channel, tracingChannel } from 'node:diagnostics_channel';
import type { KvRequest } from '../protocol/requests.js';
import type { CallOptions } from './options.js';

/** The context of a trace. Node adds `error` if the request fails. It never contains a value. */
export interface RequestTrace {
  /** The request's type, such as `get` or `transaction`, or the name of a call with several requests, such as `mget`. */
  readonly operation: string;
  /** The first key, including the client's prefix, read as UTF-8. */
  readonly key: string | undefined;
  /** The number of steps of a transaction, or of keys of `mget`, `mset` and `mdel`. */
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

function isTracing(): boolean {
  return CHANNELS.some(({ hasSubscribers }) => hasSubscribers);
}

/** What a trace says about a call. */
export interface TracedCall {
  readonly operation: string;
  readonly key?: Uint8Array | undefined;
  readonly stepCount?: number | undefined;
}

/** Marks the options of the requests within a traced call, which have no traces of their own. */
const WITHIN_CALL = Symbol('withinCall');

export function withinCall<Options extends CallOptions>(options: Options | undefined): Options {
  return { ...options, [WITHIN_CALL]: true } as CallOptions as Options;
}

export function needsTrace(options: CallOptions | undefined): boolean {
  return isTracing() && !(WITHIN_CALL in Object(options));
}

export function callOf(request: KvRequest): TracedCall {
  const stepCount = request.type === 'transaction' ? request.requests.length : undefined;
  return { operation: request.type, key: 'key' in request ? request.key : undefined, stepCount };
}

export function traced<Reply>(
  { operation, key, stepCount }: TracedCall,
  address: () => string,
  execute: () => Promise<Reply>,
): Promise<Reply> {
  const trace = { operation, key: key && Buffer.from(key).toString(), stepCount, address: address() };
  const executeAndLocate = (): Promise<Reply> => execute().finally(() => (trace.address = address()));
  // The reply bypasses the traced promise, whose result Node would hand to subscribers.
  return new Promise((resolve, reject) => {
    Promise.resolve(TRACES.tracePromise(() => executeAndLocate().then(resolve), trace)).catch(reject);
  });
}
