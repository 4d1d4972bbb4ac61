/** One unary call as a promise, with a deadline and errors of the table. */
import { Metadata, type Client, type MethodDefinition } from '@grpc/grpc-js';
import { fromGrpcError, lostChange } from './status.js';

/**
 * @param options.peer whom is asked, for error messages. @param options.changes whether the call has an effect, and is made on a connection
 * that stands: then a lost answer means that it may be done. Rejects with a DcacheError.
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
        else reject(options.changes === true ? lostChange(error, options.peer) : fromGrpcError(error, options.peer));
      },
    );
  });
}
