/**
 * This module defines the logging interface of cores and actors: a line consists of fields and a sentence.
 * system/logger.ts writes the lines, and tests record them. The type allows only scalar fields, so that a request, and
 * with it a stored value, cannot be logged by accident.
 */

/** The log levels, from most to least verbose. `fatal` means that the process exits because of the event. */
export const LOG_LEVELS = ['debug', 'info', 'warn', 'error', 'fatal'] as const;
export type LogLevel = (typeof LOG_LEVELS)[number];

export function isLogLevel(text: string): text is LogLevel {
  return (LOG_LEVELS as readonly string[]).includes(text);
}

/** The fields of a log line. Names of times end in Ms, and names of sizes in Bytes. An undefined field is omitted. */
export type AnyLogFields = Readonly<Record<string, string | number | boolean | undefined>>;

/** The fields that a caller may add. The others are in every line, and JSON parsers would keep only one of two. */
export type LogFields = AnyLogFields & Partial<Record<'node' | 'component' | 'level' | 'time' | 'msg', never>>;

type LogMethod = (fields: LogFields, message: string) => void;

export interface Logger extends Readonly<Record<LogLevel, LogMethod>> {
  /** Returns whether lines of this level are written. Check it before computing expensive fields. */
  isEnabled(level: LogLevel): boolean;
  /** Returns a logger whose lines name the component and carry `fields` in addition to their own. */
  child(component: string, fields?: LogFields): Logger;
}

/** A logger that discards everything. */
export const NULL_LOGGER: Logger = {
  debug: () => undefined,
  info: () => undefined,
  warn: () => undefined,
  error: () => undefined,
  fatal: () => undefined,
  isEnabled: () => false,
  child: () => NULL_LOGGER,
};

/** The key under which `errorFields` passes the error itself to a logger. It is not written. */
export const THROWN = Symbol('thrown');

/**
 * Returns the fields that describe an error: its message, its code if it has one, its stack, and the messages of its
 * causes.
 */
export function errorFields(error: unknown): LogFields & { readonly [THROWN]?: Error } {
  if (!(error instanceof Error)) return { error: String(error) };
  const code = 'code' in error && typeof error.code === 'string' ? error.code : undefined;
  const causes: string[] = [];
  let cause = error.cause;
  while (cause instanceof Error && causes.length < 5) {
    causes.push(cause.message);
    cause = cause.cause;
  }
  return {
    error: error.message,
    code,
    causes: causes.length > 0 ? causes.join(' <- ') : undefined,
    stack: error.stack,
    [THROWN]: error,
  };
}
