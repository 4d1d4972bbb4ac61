/**
 * Checks whether a connection that has been silent for a while is still alive. The process may have been frozen, as
 * cloud functions and laptops are, or a router may have dropped the connection. Neither is noticed until something is
 * sent, and a write sent on such a connection ends with an unknown outcome.
 */
import { status, type Client, type ClientUnaryCall } from '@grpc/grpc-js';
import { clearTimeout, nowMs, setTimeout } from '../../../platform/system/real-timers.js';

const IDLE_MS = 5_000;
const PROBE_TIMEOUT_MS = 1_000;
const PROBE_METHOD = '/grpc.health.v1.Health/Check';
/** The encoded HealthCheckResponse, for which the client does not load the generated module. */
const NOT_SERVING = Buffer.of(8, 2);

export type Health = 'serving' | 'not-serving' | 'unreachable';

const asIs = (bytes: Buffer): Buffer => bytes;

/** Sends a probe, which has no timeout. */
export function sendProbe(client: Client, onEnded: (health: Health) => void): ClientUnaryCall {
  return client.makeUnaryRequest(PROBE_METHOD, asIs, asIs, Buffer.alloc(0), (error, reply) => {
    if (error?.code === status.UNAVAILABLE || error?.code === status.CANCELLED) onEnded('unreachable');
    else onEnded(reply?.equals(NOT_SERVING) === true ? 'not-serving' : 'serving');
  });
}

export class IdleProbe {
  private readonly client: Client;
  private readonly onChecked: (isAlive: boolean) => void;
  private receivedAtMs = 0;
  /** The time of the last received message, on a clock that keeps running while the machine sleeps. */
  private receivedAtWallMs = 0;
  private isProbing = false;

  /**
   * @param client A client that has just connected.
   * @param onChecked Called after a probe, with whether the peer replied.
   */
  constructor(client: Client, onChecked: (isAlive: boolean) => void) {
    this.client = client;
    this.onChecked = onChecked;
    this.onReceived();
  }

  onReceived(): void {
    this.receivedAtMs = nowMs();
    this.receivedAtWallMs = Date.now();
  }

  /** Returns whether the connection is being probed. If so, nothing should be sent until `onChecked` is called. */
  isSuspect(): boolean {
    const isIdle = nowMs() - this.receivedAtMs > IDLE_MS || Math.abs(Date.now() - this.receivedAtWallMs) > IDLE_MS;
    if (isIdle && !this.isProbing) this.ask();
    return this.isProbing;
  }

  private ask(): void {
    this.isProbing = true;
    const call = sendProbe(this.client, (health) => {
      const isAlive = health !== 'unreachable';
      clearTimeout(timer);
      this.isProbing = false;
      if (isAlive) this.onReceived();
      this.onChecked(isAlive);
    });
    const timer = setTimeout(() => call.cancel(), PROBE_TIMEOUT_MS);
  }
}
