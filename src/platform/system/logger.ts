/**
 * Writes logs through pino, as JSON lines or in readable form on a terminal. This module alone decides what a line may
 * contain: only scalars, no bytes, no field whose name denotes a stored value or a secret, and no unbounded strings.
 * line-writer.ts writes the lines and handles a reader that hangs.
 */
import { isatty } from 'node:tty';
import { pino, type Logger as PinoLogger } from 'pino';
import type { AnyLogFields, LogFields, LogLevel, Logger } from '../../base/log.js';
import { withoutLogins } from '../../base/errors.js';
import { LineWriter, standardWriter } from './line-writer.js';

export const LOG_FORMATS = ['auto', 'json', 'pretty'] as const;
/** The log format. `auto` means pretty on a terminal, and otherwise json. */
export type LogFormat = (typeof LOG_FORMATS)[number];

export interface LoggerOptions {
  /** Lines below this level are not written. */
  readonly level: LogLevel;
  readonly format: LogFormat;
  /** The fields added to every line, such as the node's id. */
  readonly fields?: AnyLogFields;
  /** The file descriptor to write to. Defaults to 2 (stderr). The caller remains responsible for closing it. */
  readonly fd?: number;
}

/** A logger and the function that flushes it. */
export interface LoggerHandle {
  readonly logger: Logger;
  /** Resolves when all lines so far have been written, or after a second at most. Later lines are still written. */
  readonly close: () => Promise<void>;
}

/** The names of fields whose values are always redacted. */
const REDACTED_NAMES = new Set(['value', 'oldValue', 'password', 'secret', 'token', 'authorization']);
const MAX_STRING_LENGTH = 4096;

function sanitize(name: string, value: unknown): string | number | boolean {
  if (REDACTED_NAMES.has(name)) return '[redacted]';
  if (typeof value === 'number' || typeof value === 'boolean') return value;
  if (typeof value !== 'string') return `[${typeof value}]`;
  const text = withoutLogins(value);
  return text.length <= MAX_STRING_LENGTH ? text : `${text.slice(0, MAX_STRING_LENGTH)}... (${text.length} characters)`;
}

/**
 * Returns the fields in a form that may be logged. The types already exclude other values; this also catches those that
 * came through a cast or `any`.
 */
export function sanitizeFields(fields: AnyLogFields): Record<string, string | number | boolean> {
  const result: Record<string, string | number | boolean> = {};
  for (const [name, value] of Object.entries(fields)) {
    if (value !== undefined) result[name] = sanitize(name, value);
  }
  return result;
}

class PinoAdapter implements Logger {
  private readonly target: PinoLogger;

  constructor(target: PinoLogger) {
    this.target = target;
  }

  debug(fields: LogFields, message: string): void {
    this.write('debug', fields, message);
  }

  info(fields: LogFields, message: string): void {
    this.write('info', fields, message);
  }

  warn(fields: LogFields, message: string): void {
    this.write('warn', fields, message);
  }

  error(fields: LogFields, message: string): void {
    this.write('error', fields, message);
  }

  fatal(fields: LogFields, message: string): void {
    this.write('fatal', fields, message);
  }

  isEnabled(level: LogLevel): boolean {
    return this.target.isLevelEnabled(level);
  }

  child(component: string, fields: LogFields = {}): Logger {
    return new PinoAdapter(this.target.child({ component, ...sanitizeFields(fields) }));
  }

  private write(level: LogLevel, fields: LogFields, message: string): void {
    if (this.target.isLevelEnabled(level)) this.target[level](sanitizeFields(fields), message);
  }
}

/** Returns false if NO_COLOR is set to a non-empty value (https://no-color.org). */
export function isColorEnabled({ NO_COLOR = '' }: { readonly NO_COLOR?: string }): boolean {
  return NO_COLOR === '';
}

/** Returns a function that pretty-prints a JSON line. pino-pretty is loaded only when it is needed. */
async function prettifier(colorize: boolean): Promise<(line: string) => string> {
  const { prettyFactory } = await import('pino-pretty');
  return prettyFactory({
    colorize,
    singleLine: true,
    ignore: 'node,component',
    translateTime: 'SYS:HH:MM:ss.l',
    messageFormat: '{if node}{node} {end}{if component}{component}: {end}{msg}',
  });
}

/** Opens this thread's log. Lines that are still buffered when the thread exits are written then. */
export async function openLogger(options: LoggerOptions): Promise<LoggerHandle> {
  const { level, format, fields = {}, fd = 2 } = options;
  const onTerminal = isatty(fd);
  const present =
    format === 'pretty' || (format === 'auto' && onTerminal)
      ? await prettifier(onTerminal && isColorEnabled(process.env))
      : undefined;
  const writer = fd === 2 ? standardWriter(fd) : new LineWriter(fd);
  const destination = {
    write: (line: string) => writer.write(present === undefined ? line : present(line)),
    // pino calls this after a fatal line.
    flushSync: () => writer.flushSync(),
  };
  const target = pino(
    {
      level,
      base: sanitizeFields(fields),
      timestamp: pino.stdTimeFunctions.isoTime,
      formatters: { level: (label) => ({ level: label }) },
    },
    destination,
  );
  const onExit = (): void => writer.flushSync();
  if (fd !== 2) process.once('exit', onExit);
  return {
    logger: new PinoAdapter(target),
    close: async () => {
      await writer.flush(1_000);
      process.off('exit', onExit);
    },
  };
}
