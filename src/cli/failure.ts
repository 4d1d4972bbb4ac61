/**
 * Reports a failed command to operators and scripts: one message, one exit code, and no stack trace without --debug.
 */
import { Errors } from '@oclif/core';
import { stripVTControlCharacters } from 'node:util';
import { asDcacheError, DcacheError, EXIT_OK, EXIT_USAGE, withoutLogins } from '../base/errors.js';
import { DataOmitted } from '../base/omission-report.js';
import { standardWriter } from '../platform/system/line-writer.js';
import { withConnectionFlags } from './hints/connection-hints.js';

const UNREAD_LOG_MS = 3_000;

/** A definite "no" for scripts, such as a missing key. The message goes to stderr and the exit code is 1. */
export class NegativeAnswer extends DcacheError {
  constructor(message: string) {
    super('NOT_FOUND', message);
  }
}

/**
 * Writes the error message and returns the exit code.
 * @param argv The command's arguments.
 */
export function reportFailure(error: unknown, argv: readonly string[]): number {
  if (error instanceof Errors.ExitError) return error.oclif.exit ?? EXIT_OK;
  const json = argv.includes('--json');
  const failure = asFailure(error);
  const message = withConnectionFlags(failure.message);
  if (json) process.stdout.write(`${JSON.stringify(failureAsJson(failure, message), null, 2)}\n`);
  else process.stderr.write(`${failure.code === 'NOT_FOUND' ? '' : 'error: '}${message}\n`);
  if (argv.includes('--debug'))
    process.stderr.write(`${withoutLogins((error instanceof Error && error.stack) || String(error))}\n`);
  else if (failure.code === 'INTERNAL' && !json)
    process.stderr.write('This is a bug in dcache. --debug shows the stack trace.\n');
  return exitCodeOf(failure);
}

/**
 * Works like `reportFailure`, for a server whose stderr is a log. A stalled log reader must not keep the process alive.
 */
export function reportServerFailure(error: unknown, argv: readonly string[]): number {
  standardWriter(2).flushSync();
  const exitCode = reportFailure(error, argv);
  if (process.stderr.writableLength > 0) setTimeout(() => process.exit(exitCode), UNREAD_LOG_MS).unref();
  return exitCode;
}

/** Converts anything that a command throws into an error with a dcache message and code. */
export function asFailure(error: unknown): DcacheError {
  return isUsageError(error) ? usageError(error) : asDcacheError(error);
}

export function exitCodeOf(failure: DcacheError): number {
  return failure.code === 'INVALID_ARGUMENT' ? EXIT_USAGE : failure.exitCode;
}

function failureAsJson(failure: DcacheError, message: string): object {
  const { code, outcome, retryable } = failure;
  return { ...(failure instanceof DataOmitted && failure.result), error: { code, message, outcome, retryable } };
}

/** Returns whether the error is one that oclif throws for invalid flags or arguments. */
export function isUsageError(error: unknown): error is Error {
  return error instanceof Errors.CLIError || (error instanceof Error && 'oclif' in error);
}

/**
 * Cleans up an oclif usage error, which has hints on separate lines and may contain colour codes.
 * @param commandId The command whose help to suggest, such as `kv:get`.
 */
export function usageError(error: Error, commandId?: string): DcacheError {
  const message = stripVTControlCharacters(error.message)
    .replace(/\nSee more help with --help$/, '')
    .replace(/(--[\w-]*(?:pass|secret|auth)[\w-]*=)[^\n]*/gi, '$1...');
  const command = ['dcache', ...(commandId?.split(':') ?? [])].join(' ');
  return new DcacheError('INVALID_ARGUMENT', `${message}\nSee: ${command} --help`, { cause: error });
}
