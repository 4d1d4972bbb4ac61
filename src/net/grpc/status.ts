/**
 * Converts between the error table's errors and gRPC statuses. The error code is carried in the trailing metadata
 * `dcache-code`.
 */
import { Metadata, status, type ServiceError, type StatusObject } from '@grpc/grpc-js';
import { asDcacheError, DcacheError, ERRORS, isErrorCode, isInternalError, type ErrorCode } from '../../base/errors.js';

const CODE_KEY = 'dcache-code';

/** Returns the status with which a server ends a failed call. An INTERNAL error reveals no details to the peer. */
export function toGrpcStatus(error: unknown): Pick<StatusObject, 'code' | 'details' | 'metadata'> {
  const { code, message } = asDcacheError(error);
  const metadata = new Metadata();
  metadata.set(CODE_KEY, code);
  const details = isInternalError(error) ? 'internal error; the log of the node has the details' : message;
  return { code: status[ERRORS[code].grpcStatus], details, metadata };
}

export function isServiceError(error: unknown): error is ServiceError {
  return error instanceof Error && 'code' in error && 'details' in error && 'metadata' in error;
}

/**
 * Converts the error of a failed call for its caller.
 * @param peer The peer that was called, for the message.
 */
export function fromGrpcError(error: unknown, peer: string): DcacheError {
  if (!isServiceError(error)) return asDcacheError(error);
  const sent = error.metadata?.get(CODE_KEY)[0];
  if (typeof sent === 'string' && isErrorCode(sent)) return new DcacheError(sent, error.details, { cause: error });
  const [code, message] = interpretStatus(error.code, peer, error.details);
  return new DcacheError(code, message, { cause: error });
}

/**
 * Returns whether a stopping server refused the call, which then was not processed at all (RFC 9113, section 8.7).
 * grpc-js does not expose the HTTP/2 error code, only a fixed text for it.
 */
export function wasStreamRefused(error: unknown): boolean {
  return (
    isServiceError(error) && error.code === status.UNAVAILABLE && error.details.includes('Stream refused by server')
  );
}

/**
 * Converts the failure of a state-changing call that was sent. gRPC reports UNAVAILABLE both when it cannot connect and
 * when a connection breaks during a call, but in the second case the call may have taken effect.
 */
export function unknownOutcomeError(error: unknown, peer: string): DcacheError {
  const failure = fromGrpcError(error, peer);
  const hasDcacheCode = isServiceError(error) && error.metadata?.get(CODE_KEY).length > 0;
  if (failure.code !== 'UNREACHABLE' || hasDcacheCode || wasStreamRefused(error)) return failure;
  const message = `${failure.message} while it was in flight; it may or may not have been applied`;
  return new DcacheError('OUTCOME_UNKNOWN', message, { cause: error });
}

/** Interprets a status that came from gRPC itself rather than from a dcache node. */
function interpretStatus(grpcCode: status, peer: string, details: string): readonly [ErrorCode, string] {
  if (grpcCode === status.UNAVAILABLE) return ['UNREACHABLE', `${peer} is unreachable (${details})`];
  if (grpcCode === status.DEADLINE_EXCEEDED) {
    return ['DEADLINE_EXCEEDED', `${peer} did not reply in time; the outcome is unknown`];
  }
  if (grpcCode === status.CANCELLED) {
    return ['OUTCOME_UNKNOWN', `the request to ${peer} was cancelled while it was in flight`];
  }
  if (grpcCode === status.UNIMPLEMENTED) return ['INVALID_ARGUMENT', `${peer} does not know this request: ${details}`];
  if (grpcCode === status.RESOURCE_EXHAUSTED) {
    return ['INVALID_ARGUMENT', `${peer} refused the size of a message: ${details}`];
  }
  return ['OUTCOME_UNKNOWN', `${peer} failed: ${details}`];
}
