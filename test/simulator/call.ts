/**
 * Simulates one request and its reply between two hosts. Delivery is at most once, either direction may be lost, and a
 * process may exit in between.
 */
import { DcacheError } from '../../src/base/errors.js';
import type { Network } from './network.js';
import type { SimThread } from './thread.js';

/** One end of a call. */
export interface CallEndpoint {
  readonly host: string;
  readonly thread: SimThread;
}

export interface CallOptions<Listener extends CallEndpoint, Answer> {
  readonly network: Network;
  readonly from: CallEndpoint;
  readonly toHost: string;
  /** Returns the listener when the request arrives, or undefined if there is none. */
  readonly listener: () => Listener | undefined;
  readonly serve: (listener: Listener) => Answer | Promise<Answer>;
  readonly timeoutMs: number;
  readonly onTimeout: () => DcacheError;
  /** If set, the connection breaks this long after the request or its reply was lost. Otherwise the call times out. */
  readonly breaksAfterMs?: number | undefined;
  /** Called when the peer's process is not running, or the connection has broken. */
  readonly onBroken: () => DcacheError;
  /** Called when `serve` throws anything but a DcacheError. */
  readonly onDefect: (error: unknown) => void;
}

export function call<Listener extends CallEndpoint, Answer>(options: CallOptions<Listener, Answer>): Promise<Answer> {
  const { network, from, toHost, listener, serve } = options;
  return new Promise((resolve, reject) => {
    let open = true;
    const settle = (outcome: () => void): void => {
      if (!open) return;
      open = false;
      stopTimer();
      outcome();
    };
    const stopTimer = from.thread.after(options.timeoutMs, () => settle(() => reject(options.onTimeout())));
    const send = (source: string, target: string, departMs: number, deliver: () => void): void => {
      if (network.send(source, target, 'call', departMs, deliver) || options.breaksAfterMs === undefined) return;
      from.thread.after(options.breaksAfterMs, () => settle(() => reject(options.onBroken())));
    };
    const sendBack = (departMs: number, outcome: () => void): void =>
      send(toHost, from.host, departMs, () => from.thread.post(() => settle(outcome)));
    const abort = (): void => sendBack(0, () => reject(options.onBroken()));
    const fail = (error: unknown): void => {
      if (!(error instanceof DcacheError)) options.onDefect(error);
      else reject(error);
    };
    const first = listener();
    send(from.host, toHost, from.thread.effectMs, () => {
      const remote = listener();
      // A process that has exited does not reconnect.
      if (remote === undefined || (!from.thread.alive && remote.thread !== first?.thread)) {
        abort();
        return;
      }
      const removeExitListener = remote.thread.onExit(abort);
      const answer = (outcome: () => void): void => {
        removeExitListener();
        if (remote.thread.alive) sendBack(remote.thread.effectMs, outcome);
      };
      remote.thread.post(() => {
        startServing(() => serve(remote)).then(
          (value) => answer(() => resolve(value)),
          (error: unknown) => (error instanceof DcacheError ? answer(() => fail(error)) : fail(error)),
        );
      });
    });
  });
}

async function startServing<Answer>(serve: () => Answer | Promise<Answer>): Promise<Answer> {
  return await serve();
}
