import { readFileSync } from 'node:fs';
import { status } from '@grpc/grpc-js';
import { describe, expect, test } from 'vitest';
import { DcacheError, ERRORS, ERROR_CODES, EXIT_CODES, asDcacheError, isErrorCode } from '../../src/base/errors.js';

const PAGE = new URL('../../docs/reference/errors.md', import.meta.url);
const PROTO = readFileSync(new URL('../../proto/dcache/v1/kv.proto', import.meta.url), 'utf8');

describe('every row of the table', () => {
  test.each(ERROR_CODES)('%s has a valid gRPC status', (code) => {
    expect(status).toHaveProperty(ERRORS[code].grpcStatus);
  });

  test.each(ERROR_CODES)('%s has a documented failure exit code', (code) => {
    const documented: readonly number[] = EXIT_CODES.map(({ exitCode }) => exitCode);
    expect(documented).toContain(ERRORS[code].exitCode);
    expect(ERRORS[code].exitCode).not.toBe(0);
  });

  test.each(ERROR_CODES)('%s is not retried automatically if a write may have been applied', (code) => {
    expect(ERRORS[code].retryable && ERRORS[code].outcome === 'unknown').toBe(false);
  });

  test.each(ERROR_CODES)('%s has a unique one-sentence description', (code) => {
    const { meaning } = ERRORS[code];
    expect(meaning).toMatch(/^[A-Z].*\.$/);
    expect(ERROR_CODES.filter((other) => ERRORS[other].meaning === meaning)).toEqual([code]);
  });
});

test('each exit code has one meaning', () => {
  expect(new Set(EXIT_CODES.map(({ exitCode }) => exitCode)).size).toBe(EXIT_CODES.length);
});

describe('the table in kv.proto', () => {
  const rows = [...PROTO.matchAll(/^\/\/ {3}([A-Z_]+) +([A-Z_]+) +(not done|perhaps done) +(yes|no)$/gm)];

  test('matches the source for every error code', () => {
    const expected = ERROR_CODES.map((code) => {
      const { grpcStatus, outcome, retryable } = ERRORS[code];
      return [code, grpcStatus, outcome === 'not-done' ? 'not done' : 'perhaps done', retryable ? 'yes' : 'no'];
    });
    expect(rows.map((match) => match.slice(1))).toEqual(expected);
  });
});

describe('the error reference page', () => {
  const page = readFileSync(PAGE, 'utf8');
  const section = (name: string): string =>
    new RegExp(`<!-- ${name} -->(.*)<!-- ${name}stop -->`, 's').exec(page)?.[1] ?? '';

  test.each(ERROR_CODES)('has a row for %s', (code) => {
    expect(section('errors')).toContain(`| \`${code}\` | ${ERRORS[code].meaning} |`);
  });

  test('has no row for a removed code', () => {
    const rows = [...section('errors').matchAll(/^\| `([A-Z_]+)`/gm)].map((match) => match[1]);
    expect(rows).toEqual(ERROR_CODES);
  });

  test.each(EXIT_CODES)('has a row for exit code $exitCode', ({ exitCode, meaning }) => {
    expect(section('exit-codes')).toContain(`| ${exitCode} | ${meaning} |`);
  });
});

describe('a DcacheError', () => {
  test('takes outcome, retryability and exit code from the table', () => {
    const error = new DcacheError('NO_LEADER', 'n2 and n3 answer, neither leads');
    expect(error).toMatchObject({ outcome: 'not-done', retryable: true, exitCode: 3, message: /neither leads/ });
  });

  test('keeps its cause', () => {
    const cause = new Error('EADDRINUSE');
    expect(new DcacheError('PORT_IN_USE', 'port 7101 is taken', { cause }).cause).toBe(cause);
  });
});

describe('asDcacheError', () => {
  test('returns a DcacheError unchanged', () => {
    const error = new DcacheError('OVERLOADED', 'full');
    expect(asDcacheError(error)).toBe(error);
  });

  test('wraps anything else in an INTERNAL error with the original as its cause', () => {
    const cause = new TypeError('x is undefined');
    expect(asDcacheError(cause)).toMatchObject({ code: 'INTERNAL', message: 'x is undefined', cause });
    expect(asDcacheError('text')).toMatchObject({ code: 'INTERNAL', message: 'text', cause: 'text' });
  });
});

test('isErrorCode accepts the codes and rejects inherited property names', () => {
  expect(ERROR_CODES.every(isErrorCode)).toBe(true);
  expect(['toString', 'constructor', 'NOPE', ''].some(isErrorCode)).toBe(false);
});
