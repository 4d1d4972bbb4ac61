/**
 * Whether a connection still stands on which nothing was heard for a while. The program may have been frozen, as a function of a cloud or a laptop
 * is, or a router has forgotten the connection. Nobody is told of that before he sends something, and a write that is sent so ends as unknown.
 */
import { status, type Client, type ServiceError } from '@grpc/grpc-js';
import { clearTimeout, nowMs, setTimeout } from '../../system/real-timers.js';

const QUIET_MS = 5_000;
const ANSWER_MS = 1_000;
/** Whatever is answered will do. */
const QUESTION = '/grpc.health.v1.Health/Check';
const asIs = (bytes: Buffer): Buffer => bytes;

export class QuietConnection {
  private readonly client: Client;
  private readonly onChecked: (stands: boolean) => void;
  private heardAtMs = 0;
  /** By the clock that goes on while a machine sleeps. */
  private heardAt = 0;
  private isAsking = false;

  /** @param client that has just been connected. @param onChecked told whether somebody has answered, when that was in doubt */
  constructor(client: Client, onChecked: (stands: boolean) => void) {
    this.client = client;
    this.onChecked = onChecked;
    this.heard();
  }

  heard(): void {
    this.heardAtMs = nowMs();
    this.heardAt = Date.now();
  }

  /** If so, nothing should be sent until `onChecked` is told. */
  isInDoubt(): boolean {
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
