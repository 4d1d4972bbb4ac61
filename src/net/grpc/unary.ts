/** Wraps a unary call in a promise, with a deadline and errors from the error table. */
import { Metadata, type Client, type MethodDefinition } from '@grpc/grpc-js';
import { fromGrpcError, unknownOutcomeError } from './status.js';

/**
 * Makes a unary call. Rejects with a DcacheError.
 * @param options.peer The peer that is called, for error messages.
 * @param options.changes Whether the call changes state and is made on an established connection, in which case a lost
 *   reply means that it may have taken effect.
 */
export function callUnary<Request, Response>(
  client: Client,
  method: MethodDefinition<Request, Response>,
  request: Request,
  options: { readonly peer: string; readonly timeoutMs: number; readonly changes?: boolean },
): Promise<Response> {
  return new Promise((resolve, reject) => {
    client.makeUnaryRequest(
      method.path,
      method.requestSerialize,
      method.responseDeserialize,
      request,
      new Metadata(),
      { deadline: Date.now() + options.timeoutMs },
      (error, response) => {
        if (response !== undefined && error === null) resolve(response);
        else
          reject(
            options.changes === true ? unknownOutcomeError(error, options.peer) : fromGrpcError(error, options.peer),
          );
      },
    );
  });
}
