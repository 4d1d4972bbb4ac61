/**
 * Services that probes and tools ask for, not clients: grpc.health.v1 and reflection. The code of reflection and the schemas are loaded with the
 * first such call, so that a node which nobody asks does not carry them. Health is there from the start: probes go on while the files of the
 * package are replaced.
 */
import type {
  MethodDefinition,
  sendUnaryData,
  Server,
  ServerDuplexStream,
  ServerUnaryCall,
  ServerWritableStream,
} from '@grpc/grpc-js';
import type { RpcServer } from '../actors/rpc-server.js';
import { asDcacheError, DcacheError } from '../base/errors.js';
import {
  HealthCheckRequest,
  HealthCheckResponse,
  HealthCheckResponse_ServingStatus,
} from './generated/grpc/health/v1/health.js';
import { decodeRequest } from './service-definition.js';
import { toGrpcStatus } from './status.js';

const same = (bytes: Buffer): Buffer => bytes;

/** A method whose messages stay bytes until its code is there. */
function rawMethod(path: string, requestStream: boolean, responseStream: boolean): MethodDefinition<Buffer, Buffer> {
  const [requestSerialize, requestDeserialize, responseSerialize, responseDeserialize] = [same, same, same, same];
  const codecs = { requestSerialize, requestDeserialize, responseSerialize, responseDeserialize };
  return { path, requestStream, responseStream, ...codecs };
}

/** `v1alpha` is what older tools ask for; it says the same with the same messages. */
const REFLECTION_PATHS = ['v1', 'v1alpha'].map(
  (version) => `/grpc.reflection.${version}.ServerReflection/ServerReflectionInfo`,
);

export function addToolServices(server: Server, cache: RpcServer): void {
  const health = {
    check: rawMethod('/grpc.health.v1.Health/Check', false, false),
    watch: rawMethod('/grpc.health.v1.Health/Watch', false, true),
  };
  server.addService(health, {
    check: (call: ServerUnaryCall<Buffer, Buffer>, answer: sendUnaryData<Buffer>) => {
      try {
        answer(null, checkHealth(cache, call.request));
      } catch (error) {
        answer(toGrpcStatus(asDcacheError(error)));
      }
    },
    watch: (call: ServerWritableStream<Buffer, Buffer>) => {
      try {
        watchHealth(cache, call);
      } catch (error) {
        endsCall(call)(error);
      }
    },
  });
  for (const path of REFLECTION_PATHS) {
    server.addService(
      { info: rawMethod(path, true, true) },
      {
        info: (call: ServerDuplexStream<Buffer, Buffer>) => {
          import('./reflection-service.js').then(({ serveReflection }) => serveReflection(call)).catch(endsCall(call));
        },
      },
    );
  }
}

function endsCall(call: { emit(event: 'error', status: object): boolean }): (error: unknown) => void {
  return (error) => void call.emit('error', toGrpcStatus(asDcacheError(error)));
}

/** How often a watched state is looked at. */
const LOOK_MS = 500;
const { SERVING, NOT_SERVING, SERVICE_UNKNOWN } = HealthCheckResponse_ServingStatus;

/**
 * grpc.health.v1: whether this node serves, as load balancers and probes ask.
 *
 * @param request a serialised HealthCheckRequest. Throws NOT_FOUND for a service that is not here, INVALID_ARGUMENT.
 */
function checkHealth(cache: RpcServer, request: Buffer): Buffer {
  const { service } = decodeRequest(HealthCheckRequest, request);
  const status = statusOf(cache, service);
  if (status === SERVICE_UNKNOWN) throw new DcacheError('NOT_FOUND', `there is no service "${service}" on this port`);
  return encode(status);
}

/** Says the state of a service at once and after each change, until the caller hangs up. */
function watchHealth(cache: RpcServer, call: ServerWritableStream<Buffer, Buffer>): void {
  const { service } = decodeRequest(HealthCheckRequest, call.request);
  let told: HealthCheckResponse_ServingStatus | undefined;
  const look = (): void => {
    const status = statusOf(cache, service);
    if (status === told) return;
    told = status;
    call.write(encode(status));
  };
  const timer = setInterval(look, LOOK_MS);
  for (const end of ['cancelled', 'close', 'error']) call.on(end, () => clearInterval(timer));
  look();
}

/** The Cluster service answers as long as the node is there; a client that names no service means the cache. */
function statusOf(cache: RpcServer, service: string): HealthCheckResponse_ServingStatus {
  switch (service) {
    case '':
    case 'dcache.v1.Kv':
      return cache.notServing === undefined ? SERVING : NOT_SERVING;
    case 'dcache.v1.Cluster':
      return SERVING;
    default:
      return SERVICE_UNKNOWN;
  }
}

function encode(status: HealthCheckResponse_ServingStatus): Buffer {
  return Buffer.from(HealthCheckResponse.encode({ status }).finish());
}
