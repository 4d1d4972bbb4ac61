/**
 * How a node speaks to whoever has started it: in sentences, or, where its log was asked for as JSON, in lines of that log, so that a program
 * which reads them meets nothing else.
 */
import { openLogger } from '../../system/logger.js';
import type { DcacheError } from '../../base/errors.js';
import type { NodeOptions } from '../../node/node-options.js';

export interface NodeReporter {
  say(line: string): void;
  /** Why the node could not start, or has ended. */
  complain(failure: DcacheError): void;
  /** Resolves when everything has been written. */
  close(): Promise<void>;
}

/** Undefined where the log is not asked for as JSON. */
export async function jsonReporter({
  id,
  logFormat,
}: Pick<NodeOptions, 'id' | 'logFormat'>): Promise<NodeReporter | undefined> {
  if (logFormat !== 'json') return undefined;
  const { logger, close } = await openLogger({ level: 'info', format: 'json', fields: { node: id } });
  return {
    say: (line) => logger.info({}, line),
    complain: ({ code, message }) => logger.fatal({ code }, message),
    close,
  };
}
