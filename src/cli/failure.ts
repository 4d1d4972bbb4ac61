/** What people and scripts are told when a command fails: one message, one exit code, no stack without --debug. */
import { Errors } from '@oclif/core';
import { stripVTControlCharacters } from 'node:util';
import { asDcacheError, DcacheError, EXIT_OK, EXIT_USAGE } from '../base/errors.js';
import { reaching } from './hints/connection-hints.js';
import { standardWriter } from '../system/line-writer.js';

const UNREAD_LOG_MS = 3_000;

/** A definite "no" for scripts, such as a missing key: message to stderr, exit code 1. */
export class NegativeAnswer extends DcacheError {
  constructor(message: string) {
    super('NOT_FOUND', message);
  }
}

/** Writes the message and returns the exit code. @param argv the arguments of the command */
export function reportFailure(error: unknown, argv: readonly string[]): number {
  if (error instanceof Errors.ExitError) return error.oclif.exit ?? EXIT_OK;
  const json = argv.includes('--json');
  const failure = asFailure(error);
  const message = reaching(failure.message);
  if (json) process.stdout.write(`${JSON.stringify(failureAsJson(failure, message), null, 2)}\n`);
  else process.stderr.write(`${failure.code === 'NOT_FOUND' ? '' : 'error: '}${message}\n`);
  if (argv.includes('--debug')) process.stderr.write(`${(error instanceof Error && error.stack) || String(error)}\n`);
  else if (failure.code === 'INTERNAL' && !json)
    process.stderr.write('This is a bug in dcache. --debug shows the stack trace.\n');
  return exitCodeOf(failure);
}

/** As `reportFailure`, for a server, whose stderr is a log: a reader that has stopped reading must not keep the process alive. */
export function reportServerFailure(error: unknown, argv: readonly string[]): number {
  standardWriter(2).flushSync();
  const exitCode = reportFailure(error, argv);
  if (process.stderr.writableLength > 0) setTimeout(() => process.exit(exitCode), UNREAD_LOG_MS).unref();
  return exitCode;
}

/** Whatever a command has thrown, in the words and with the code of dcache. */
export function asFailure(error: unknown): DcacheError {
  return isUsageError(error) ? usageError(error) : asDcacheError(error);
}

export function exitCodeOf(failure: DcacheError): number {
  return failure.code === 'INVALID_ARGUMENT' ? EXIT_USAGE : failure.exitCode;
}

function failureAsJson({ code, outcome, retryable }: DcacheError, message: string): object {
  return { error: { code, message, outcome, retryable } };
}

/** What oclif throws for flags and arguments that it cannot make sense of. */
function isUsageError(error: unknown): error is Error {
  return error instanceof Errors.CLIError || (error instanceof Error && 'oclif' in error);
}

/** oclif puts hints into lines of their own and colours some. */
function usageError(error: Error): DcacheError {
  const message = stripVTControlCharacters(error.message)
    .replace(/\nSee more help with --help$/, '')
    .replace(/(\w:\/\/)\S+@/g, '$1...@'); // an address may hold a password
  return new DcacheError('INVALID_ARGUMENT', `${message}\nSee: ${commandLine()} --help`, { cause: error });
}

function commandLine(): string {
  const words = process.argv.slice(2).filter((word) => /^[a-z]+$/.test(word));
  return ['dcache', ...words.slice(0, 2)].join(' ');
}
