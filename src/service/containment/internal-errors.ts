/** Records the internal errors of a node, for its log, its status and its metrics (docs/internals/containment.md). */
import { channel } from 'node:diagnostics_channel';
import { asDcacheError, DcacheError, internalFailure, isInternalError } from '../../base/errors.js';
import {
  errorFields,
  LOG_LEVELS,
  type LogFields,
  type Logger,
  type LogLevel,
  NULL_LOGGER,
  THROWN,
} from '../../base/log.js';
import { type LabelsOf, type Metrics, NULL_METRICS } from '../../base/metrics.js';
import { MalformedBytes } from '../../base/byte-reader.js';

export type ErrorScope = LabelsOf<'internalErrors'>['scope'];

/** The occurrences of an error at one place. It has no keys or values. */
export interface InternalErrorReport {
  readonly scope: ErrorScope;
  /** The class and message, and the innermost function. */
  readonly summary: string;
  /** The frames, one per line. */
  readonly stack: string;
  readonly count: number;
  readonly firstAtMs: number;
  readonly lastAtMs: number;
}

/** Receives `{ error, scope }` for each internal error of this thread. Tests fail on those that they have not planted. */
export const INTERNAL_ERROR_CHANNEL = channel('dcache:internal-error');

const MAX_REPORTS = 32;
const MAX_SUMMARY_LENGTH = 160;
/** Each place is logged at most once in this time. */
const LOG_INTERVAL_MS = 10_000;

const MESSAGES: Readonly<Record<ErrorScope, string>> = {
  request: 'an internal error has made a request fail',
  change: 'an internal error has interrupted a change, which is rolled back',
  copy: 'an internal error has made the copy of a partition suspect',
  node: 'an internal error ends the node',
};

export interface InternalErrorsDeps {
  readonly logger: Logger;
  readonly metrics: Metrics;
  readonly wallMs: () => number;
}

export class InternalErrors {
  private readonly deps: InternalErrorsDeps;
  /** By scope and stack, least recent first. */
  private readonly places = new Map<string, { readonly report: InternalErrorReport; readonly loggedAtMs: number }>();
  private readonly fatalListeners: (() => void)[] = [];

  constructor(deps: InternalErrorsDeps = { logger: NULL_LOGGER, metrics: NULL_METRICS, wallMs: () => Date.now() }) {
    this.deps = deps;
  }

  /** The latest places, most recent first. */
  get reports(): readonly InternalErrorReport[] {
    return [...this.places.values()].map(({ report }) => report).reverse();
  }

  /** Returns the error for a request that has failed with `thrown`, and records that if it is an internal one (I163). */
  failureOf(thrown: unknown, mayHaveApplied: boolean, fields?: LogFields): DcacheError {
    if (!isInternalError(thrown)) return asDcacheError(thrown);
    this.record(thrown, 'request', fields);
    return internalFailure(mayHaveApplied);
  }

  /** Returns a logger for work that logs its failures and tries again later. It records those that are internal errors. */
  recording(logger: Logger): Logger {
    const atLevel = (level: LogLevel) => (fields: LogFields, message: string) => {
      const thrown: unknown = Reflect.get(fields, THROWN);
      if (isProgrammingError(thrown)) this.record(thrown, 'request', { ...fields, work: message });
      else logger[level](fields, message);
    };
    return {
      ...(Object.fromEntries(LOG_LEVELS.map((level) => [level, atLevel(level)])) as Pick<Logger, LogLevel>),
      isEnabled: (level) => logger.isEnabled(level),
      child: (component, fields) => this.recording(logger.child(component, fields)),
    };
  }

  /** Calls `listener` when an error is about to end the node. */
  onFatal(listener: () => void): void {
    this.fatalListeners.push(listener);
  }

  /** Records an error that has cost at most a connection. */
  readonly onRequestError = (error: unknown): void => void this.record(error, 'request');

  /** Records the error, or the one that it wraps, and returns its summary. */
  record(thrown: unknown, scope: ErrorScope, fields: LogFields = {}): string {
    const { logger, metrics, wallMs } = this.deps;
    const error = thrown instanceof DcacheError && thrown.code === 'INTERNAL' ? (thrown.cause ?? thrown) : thrown;
    const stack = error instanceof Error ? framesOf(error) : '';
    const summary = summaryOf(error, stack);
    const name = `${scope} ${stack}`;
    const nowMs = wallMs();
    const before = this.places.get(name);
    const count = (before?.report.count ?? 0) + 1;
    const report = { scope, summary, stack, count, firstAtMs: before?.report.firstAtMs ?? nowMs, lastAtMs: nowMs };
    // A full table forgets places, so the oldest one bounds the rate of new ones.
    const [oldest] = this.places;
    const replaced = before === undefined && this.places.size >= MAX_REPORTS ? oldest : undefined;
    const loggedAtMs = (before ?? replaced?.[1])?.loggedAtMs ?? -Infinity;
    const isLogged = scope === 'node' || Math.abs(nowMs - loggedAtMs) >= LOG_INTERVAL_MS;
    this.places.delete(replaced?.[0] ?? name);
    this.places.set(name, { report, loggedAtMs: isLogged ? nowMs : loggedAtMs });
    metrics.counter('internalErrors', { scope }).add();
    if (isLogged) logger.error({ ...fields, scope, count, ...errorFields(error) }, MESSAGES[scope]);
    INTERNAL_ERROR_CHANNEL.publish({ error, scope });
    if (scope === 'node') for (const listener of this.fatalListeners) listener();
    return summary;
  }
}

/** Files and threads fail with a plain `Error`, and corrupt input with `MalformedBytes`. */
export function isProgrammingError(thrown: unknown): boolean {
  if (thrown instanceof DcacheError) return thrown.code === 'INTERNAL' && isProgrammingError(thrown.cause);
  return (
    thrown instanceof Error && !(thrown instanceof MalformedBytes) && !['Error', 'AbortError'].includes(thrown.name)
  );
}

/** The message is cut out first, because it may quote data with lines that look like frames. */
function framesOf({ stack = '', message }: Error): string {
  const lines = stack.replace(message, '').split('\n');
  return lines.flatMap((line) => (/^ +at /.test(line) ? line.trim() : [])).join('\n');
}

function summaryOf(error: unknown, stack: string): string {
  if (!(error instanceof Error)) return `a thrown ${typeof error}`;
  // The messages of the runtime quote the data that they reject.
  const message = error.message
    .split('\n')[0]!
    .replace(/(^|[\s(])['"`].*['"`]/, '$1"..."')
    .replace(/\b(Received|Cannot convert) .*/, '$1 ...');
  const place = /^at (?:async |new )?(\S+) \(/.exec(stack.split('\n').find((frame) => !/^at assert/.test(frame)) ?? '');
  return `${error.name}: ${message}`.slice(0, MAX_SUMMARY_LENGTH) + (place === null ? '' : ` in ${place[1]}`);
}
