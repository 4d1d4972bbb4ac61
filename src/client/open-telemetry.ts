/** Turns the calls on the tracing channel into spans, with OpenTelemetry's semantic conventions for databases. */
import { parseAddress } from '../base/address.js';
import { asDcacheError } from '../base/errors.js';
import { type RequestTrace, TRACES } from './tracing.js';

/** The values of `SpanKind.CLIENT` and `SpanStatusCode.ERROR`. */
const CLIENT_SPAN = 2;
const ERROR_STATUS = 2;

type Attributes = Record<string, string | number>;

/** The part of OpenTelemetry's `Span` that is used, so that its package is no dependency. */
export interface OpenTelemetrySpan {
  setAttributes(attributes: Attributes): unknown;
  setStatus(status: { code: number }): unknown;
  end(): void;
}

/** The same for a `Tracer`. */
export interface OpenTelemetryTracer {
  startSpan(name: string, options: { kind: number; attributes: Attributes }): OpenTelemetrySpan;
}

export interface OpenTelemetryOptions {
  /** Records the operation and its first key as `db.query.text`. Values are never recorded. */
  readonly includeKeys?: boolean | undefined;
}

/**
 * Records a span for each call of every client in this process, as a child of its caller's active span.
 * @returns A function that stops the recording.
 */
export function traceWithOpenTelemetry(
  tracer: OpenTelemetryTracer,
  { includeKeys }: OpenTelemetryOptions = {},
): () => void {
  const spans = new WeakMap<RequestTrace, OpenTelemetrySpan>();
  const ignore = (): void => undefined;
  const start = (trace: RequestTrace): void => {
    const { operation, key, stepCount = 0 } = trace;
    const attributes: Attributes = { 'db.system.name': 'dcache', 'db.operation.name': operation };
    if (stepCount > 1) attributes['db.operation.batch.size'] = stepCount;
    if (includeKeys === true && key !== undefined) attributes['db.query.text'] = `${operation} ${key}`;
    spans.set(trace, tracer.startSpan(operation, { kind: CLIENT_SPAN, attributes }));
  };
  const asyncEnd = (trace: RequestTrace & { readonly error?: unknown }): void => {
    const span = spans.get(trace);
    if (span === undefined) return;
    const server = parseAddress(trace.address);
    if (server !== undefined) span.setAttributes({ 'server.address': server.host, 'server.port': server.port });
    if (trace.error !== undefined) {
      // The message may quote a key.
      const { code } = asDcacheError(trace.error);
      span.setAttributes({ 'error.type': code, 'db.response.status_code': code });
      span.setStatus({ code: ERROR_STATUS });
    }
    span.end();
  };
  const subscribers = { start, end: ignore, asyncStart: ignore, asyncEnd, error: ignore };
  TRACES.subscribe(subscribers);
  return () => void TRACES.unsubscribe(subscribers);
}
