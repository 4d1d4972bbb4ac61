/** Implements the client side of the Capture call. All steps share one connection. */
import { LIMITS } from '../../base/limits.js';
import type { CaptureLink } from '../../service/collect-capture.js';
import type { Dialer } from '../security/dialer.js';
import { openChannel } from './channel.js';
import { ClusterDefinition } from './generated/dcache/v1/cluster.js';
import { serviceDefinition } from './service-definition.js';
import { callUnary } from './unary.js';

const METHODS = serviceDefinition(ClusterDefinition);
const RELEASE_TIMEOUT_MS = 1_000;

export function openCaptureLink(address: string, dialer: Dialer): CaptureLink {
  const client = openChannel(address, LIMITS.maxClientMessageBytes, dialer);
  return {
    send: (request) => {
      const timeoutMs = request.step === 'release' ? RELEASE_TIMEOUT_MS : LIMITS.captureIdleMs;
      return callUnary(client, METHODS.capture, request, { peer: address, timeoutMs });
    },
    close: () => client.close(),
  };
}
