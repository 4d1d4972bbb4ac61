/**
 * Converts the "generic definitions" that ts-proto generates into grpc-js definitions without an extra copy of the
 * encoded bytes: `finish()` returns a fresh array of exactly the message, which a Buffer can wrap. Decoded `bytes`
 * fields are views of the message, which grpc-js hands over and never touches again.
 */
import type { MethodDefinition, ServiceDefinition } from '@grpc/grpc-js';
import { asBuffer } from '../../base/bytes.js';
import { DcacheError, reasonOf } from '../../base/errors.js';

interface Codec<T> {
  encode(message: T): { finish(): Uint8Array };
  decode(bytes: Uint8Array): T;
}

interface GenericMethod<Request, Response> {
  readonly name: string;
  readonly requestType: Codec<Request>;
  readonly requestStream: boolean;
  readonly responseType: Codec<Response>;
  readonly responseStream: boolean;
}

interface GenericService<Methods> {
  readonly fullName: string;
  readonly methods: Methods;
}

type MessageOf<C> = C extends { decode(bytes: Uint8Array): infer T } ? T : never;

/** The grpc-js definitions of a generated service, each with its message types. */
export type GrpcMethods<Methods> = {
  readonly [M in keyof Methods]: Methods[M] extends { readonly requestType: infer Q; readonly responseType: infer R }
    ? MethodDefinition<MessageOf<Q>, MessageOf<R>>
    : never;
};

export function serviceDefinition<Methods extends object>(
  service: GenericService<Methods>,
): GrpcMethods<Methods> & ServiceDefinition {
  const definitions: Record<string, MethodDefinition<unknown, unknown>> = {};
  for (const [key, value] of Object.entries(service.methods)) {
    const method = value as GenericMethod<unknown, unknown>;
    definitions[key] = {
      path: `/${service.fullName}/${method.name}`,
      requestStream: method.requestStream,
      responseStream: method.responseStream,
      requestSerialize: (message) => asBuffer(method.requestType.encode(message).finish()),
      requestDeserialize: (bytes) => method.requestType.decode(bytes),
      responseSerialize: (message) => asBuffer(method.responseType.encode(message).finish()),
      responseDeserialize: (bytes) => method.responseType.decode(bytes),
    };
  }
  return definitions as GrpcMethods<Methods> & ServiceDefinition;
}

/**
 * Works like `serviceDefinition`, but passes handlers the raw request bytes. A decoding failure is then a dcache error
 * with its own code, where grpc-js would return INTERNAL.
 */
export function undecodedDefinition<Methods extends object>(service: GenericService<Methods>): ServiceDefinition {
  const definitions = Object.entries(serviceDefinition(service)).map(([name, definition]) => [
    name,
    { ...definition, requestDeserialize: (bytes: Buffer) => bytes },
  ]);
  return Object.fromEntries(definitions) as ServiceDefinition;
}

/** Decodes a request. Throws INVALID_ARGUMENT if `bytes` is not a valid message. */
export function decodeRequest<T>(codec: { decode(bytes: Uint8Array): T }, bytes: Uint8Array): T {
  try {
    return codec.decode(bytes);
  } catch (error) {
    const reason = reasonOf(error);
    throw new DcacheError('INVALID_ARGUMENT', `the request cannot be decoded: ${reason}`, { cause: error });
  }
}
