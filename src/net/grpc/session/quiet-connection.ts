/**
 * Checks whether a connection that has been silent for a while is still alive. The process may have been frozen, as
 * cloud functions and laptops are, or a router may have dropped the connection. Neither is noticed until something is
 * sent, and a write sent on such a connection ends with an unknown outcome.
 */
import { status, type Client, type ServiceError } from '@grpc/grpc-js';
import { clearTimeout, nowMs, setTimeout } from '../../../platform/system/real-timers.js';

const QUIET_MS = 5_000;
const ANSWER_MS = 1_000;
/** The probe call. Any reply will do. */
const QUESTION = '/grpc.health.v1.Health/Check';
const asIs = (bytes: Buffer): Buffer => bytes;

export class QuietConnection {
  private readonly client: Client;
  private readonly onChecked: (stands: boolean) => void;
  private heardAtMs = 0;
  /** The time of the last received message, on a clock that keeps running while the machine sleeps. */
  private heardAt = 0;
  private isAsking = false;

  /**
   * @param client A client that has just connected.
   * @param onChecked Called after a probe, with whether the peer replied.
   */
  constructor(client: Client, onChecked: (stands: boolean) => void) {
    this.client = client;
    this.onChecked = onChecked;
    this.heard();
  }

  heard(): void {
    this.heardAtMs = nowMs();
    this.heardAt = Date.now();
  }

  /** Returns whether the connection is being probed. If so, nothing should be sent until `onChecked` is called. */
  isSuspect(): boolean {
    const isQuiet = nowMs() - this.heardAtMs > QUIET_MS || Math.abs(Date.now() - this.heardAt) > QUIET_MS;
    if (isQuiet && !this.isAsking) this.ask();
    return this.isAsking;
  }

  private ask(): void {
    this.isAsking = true;
    const onAnswer = (error: ServiceError | null): void => {
      clearTimeout(timer);
      this.isAsking = false;
      const stands = error?.code !== status.UNAVAILABLE && error?.code !== status.CANCELLED;
      if (stands) this.heard();
      this.onChecked(stands);
    };
    const call = this.client.makeUnaryRequest(QUESTION, asIs, asIs, Buffer.alloc(0), onAnswer);
    const timer = setTimeout(() => call.cancel(), ANSWER_MS);
  }
}
