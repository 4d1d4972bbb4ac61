import { Metadata, status, type ServiceError } from '@grpc/grpc-js';
import { expect, test } from 'vitest';
import { DcacheError, ERROR_CODES, ERRORS } from '../../../src/base/errors.js';
import { fromGrpcError, unknownOutcomeError, toGrpcStatus } from '../../../src/net/grpc/status.js';

/** Builds the error that grpc-js reports for a received status. */
function arrived({ code, details, metadata }: Pick<ServiceError, 'code' | 'details' | 'metadata'>): ServiceError {
  return Object.assign(new Error(details), { code, details, metadata });
}

/** A status that no dcache node sent: a proxy, or grpc-js itself. */
const foreign = (code: status, details = 'why'): ServiceError => arrived({ code, details, metadata: new Metadata() });

test.each(ERROR_CODES)('%s round-trips', (code) => {
  const left = new DcacheError(code, 'what happened');
  const sent = toGrpcStatus(left);
  expect(sent.code).toBe(status[ERRORS[code].grpcStatus]);
  const received = fromGrpcError(arrived(sent), 'n2');
  expect(received).toBeInstanceOf(DcacheError);
  expect([received.code, received.outcome]).toEqual([code, left.outcome]);
  if (code !== 'INTERNAL') expect(received.message).toBe('what happened');
});

test('an unexpected error reveals no details to the peer', () => {
  const sent = toGrpcStatus(new TypeError('secret is undefined'));
  expect(sent.code).toBe(status.INTERNAL);
  expect(sent.details).not.toContain('secret');
});

test.each([
  [status.UNAVAILABLE, 'UNREACHABLE'],
  [status.DEADLINE_EXCEEDED, 'DEADLINE_EXCEEDED'],
  [status.CANCELLED, 'OUTCOME_UNKNOWN'],
  [status.UNIMPLEMENTED, 'INVALID_ARGUMENT'],
  [status.RESOURCE_EXHAUSTED, 'INVALID_ARGUMENT'],
  [status.INTERNAL, 'OUTCOME_UNKNOWN'],
  [status.UNKNOWN, 'OUTCOME_UNKNOWN'],
  [status.DATA_LOSS, 'OUTCOME_UNKNOWN'],
])('the foreign gRPC status %d means %s', (grpcCode, code) => {
  const error = fromGrpcError(foreign(grpcCode), 'n2');
  expect(error.code).toBe(code);
  expect(error.message).toContain('n2');
});

test('a change whose connection broke has an unknown outcome, unless the server has not read it or reports otherwise', () => {
  expect(unknownOutcomeError(foreign(status.UNAVAILABLE, 'Connection dropped'), 'n2').code).toBe('OUTCOME_UNKNOWN');
  expect(unknownOutcomeError(foreign(status.UNAVAILABLE, 'Stream refused by server'), 'n2').code).toBe('UNREACHABLE');
  const sent = toGrpcStatus(new DcacheError('NO_LEADER', 'an election is in progress'));
  expect(unknownOutcomeError(arrived(sent), 'n2').code).toBe('NO_LEADER');
});

test('an error code of a later version falls back to its gRPC status', () => {
  const metadata = new Metadata();
  metadata.set('dcache-code', 'NOT_INVENTED_YET');
  expect(fromGrpcError(arrived({ code: status.UNAVAILABLE, details: '', metadata }), 'n2').code).toBe('UNREACHABLE');
});

test('an error that did not come from gRPC is passed through', () => {
  const own = new DcacheError('KEY_TOO_LARGE', 'too large');
  expect(fromGrpcError(own, 'n2')).toBe(own);
  expect(fromGrpcError(new TypeError('oops'), 'n2').code).toBe('INTERNAL');
});
