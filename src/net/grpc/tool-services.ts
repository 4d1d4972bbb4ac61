/**
 * Provides the services used by probes and tools rather than clients: grpc.health.v1 and reflection. The reflection
 * code and the schemas are loaded on first use, so that a node does not otherwise hold them in memory. Health is loaded
 * at startup, because probes continue while the package's files are being replaced.
 */
import type {
  MethodDefinition,
  sendUnaryData,
  Server,
  ServerDuplexStream,
  ServerUnaryCall,
  ServerWritableStream,
} from '@grpc/grpc-js';
import type { RpcServer } from '../../actors/rpc-server.js';
import { asDcacheError, DcacheError } from '../../base/errors.js';
import { detach } from '../../base/scheduling/detach.js';
import {
  HealthCheckRequest,
  HealthCheckResponse,
  HealthCheckResponse_ServingStatus,
} from './generated/grpc/health/v1/health.js';
import { decodeRequest } from './service-definition.js';
import { toGrpcStatus } from './status.js';

const same = (bytes: Buffer): Buffer => bytes;

/** Defines a method whose messages stay raw bytes until its code is loaded. */
function rawMethod(path: string, requestStream: boolean, responseStream: boolean): MethodDefinition<Buffer, Buffer> {
  const [requestSerialize, requestDeserialize, responseSerialize, responseDeserialize] = [same, same, same, same];
  const codecs = { requestSerialize, requestDeserialize, responseSerialize, responseDeserialize };
  return { path, requestStream, responseStream, ...codecs };
}

/** Older tools request `v1alpha`, which has the same messages and semantics. */
const REFLECTION_PATHS = ['v1', 'v1alpha'].map(
  (version) => `/grpc.reflection.${version}.ServerReflection/ServerReflectionInfo`,
);

/** @param admit Calls `begin` unless the port refuses the caller. Health is a probe, and is open to all. */
export function addToolServices(
  server: Server,
  cache: RpcServer,
  admit: (call: ServerDuplexStream<Buffer, Buffer>, begin: () => void) => void,
): void {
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
          admit(call, () => {
            detach(
              import('./reflection-service.js').then(({ serveReflection }) => serveReflection(call)),
              endsCall(call),
            );
          });
        },
      },
    );
  }
}

function endsCall(call: { emit(event: 'error', status: object): boolean }): (error: unknown) => void {
  return (error) => void call.emit('error', toGrpcStatus(asDcacheError(error)));
}

/** The polling interval for a watched health status. */
const CHECK_INTERVAL_MS = 500;
const { SERVING, NOT_SERVING, SERVICE_UNKNOWN } = HealthCheckResponse_ServingStatus;

/**
 * Implements the grpc.health.v1 check, which tells load balancers and probes whether this node is serving. Throws
 * NOT_FOUND for an unknown service, or INVALID_ARGUMENT.
 * @param request A serialised HealthCheckRequest.
 */
function checkHealth(cache: RpcServer, request: Buffer): Buffer {
  const { service } = decodeRequest(HealthCheckRequest, request);
  const status = statusOf(cache, service);
  if (status === SERVICE_UNKNOWN) throw new DcacheError('NOT_FOUND', `there is no service "${service}" on this port`);
  return encode(status);
}

/** Sends a service's status immediately and after each change, until the caller disconnects. */
function watchHealth(cache: RpcServer, call: ServerWritableStream<Buffer, Buffer>): void {
  const { service } = decodeRequest(HealthCheckRequest, call.request);
  let reported: HealthCheckResponse_ServingStatus | undefined;
  const check = (): void => {
    const status = statusOf(cache, service);
    if (status === reported) return;
    reported = status;
    call.write(encode(status));
  };
  const timer = setInterval(check, CHECK_INTERVAL_MS);
  for (const end of ['cancelled', 'close', 'error']) call.on(end, () => clearInterval(timer));
  check();
}

/**
 * Returns a service's status. The Cluster service is serving as long as the node runs. An empty service name means the
 * cache.
 */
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
