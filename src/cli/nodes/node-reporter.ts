/**
 * Reports a node's status to the operator or supervisor that started it. It writes plain sentences or, if JSON logging
 * was requested, log lines, so that a log consumer sees only JSON.
 */
import type { DcacheError } from '../../base/errors.js';
import { workerId } from '../../core/cluster/membership/machines.js';
import type { NodeOptions } from '../../node/config/node-options.js';
import { openLogger } from '../../platform/system/logger.js';

export interface NodeReporter {
  print(line: string): void;
  /** Reports why the node failed to start or has exited. */
  reportFailure(failure: DcacheError): void;
  /** Resolves when everything has been written. */
  close(): Promise<void>;
}

/** Returns a JSON reporter, or undefined if JSON logging was not requested. */
export async function jsonReporter({
  id,
  worker = 1,
  logFormat,
}: Pick<NodeOptions, 'id' | 'worker' | 'logFormat'>): Promise<NodeReporter | undefined> {
  if (logFormat !== 'json') return undefined;
  const { logger, close } = await openLogger({
    level: 'info',
    format: 'json',
    fields: { node: id && workerId(id, worker) },
  });
  return {
    print: (line) => logger.info({}, line),
    reportFailure: ({ code, message }) => logger.fatal({ code }, message),
    close,
  };
}
