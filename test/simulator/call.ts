/**
 * Simulates one request and its reply between two hosts. Delivery is at most once, either direction may be lost, and a
 * process may exit in between.
 */
import { DcacheError } from '../../src/base/errors.js';
import type { Network } from './network.js';
import type { SimThread } from './thread.js';

/** One end of a call. */
export interface Party {
  readonly host: string;
  readonly thread: SimThread;
}

export interface CallOptions<Listener extends Party, Answer> {
  readonly network: Network;
  readonly from: Party;
  readonly toHost: string;
  /** Returns the listener when the request arrives, or undefined if there is none. */
  readonly listener: () => Listener | undefined;
  readonly serve: (listener: Listener) => Answer | Promise<Answer>;
  readonly timeoutMs: number;
  readonly onTimeout: () => DcacheError;
  /** Called when the peer's process is not running. */
  readonly onBroken: () => DcacheError;
  /** Called when `serve` throws anything but a DcacheError. */
  readonly onDefect: (error: unknown) => void;
}

export function call<Listener extends Party, Answer>(options: CallOptions<Listener, Answer>): Promise<Answer> {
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
    const returnFrom = (departMs: number, outcome: () => void): void => {
      network.send(toHost, from.host, 'call', departMs, () => from.thread.post(() => settle(outcome)));
    };
    const breakOff = (): void => returnFrom(0, () => reject(options.onBroken()));
    const fail = (error: unknown): void => {
      if (!(error instanceof DcacheError)) options.onDefect(error);
      else reject(error);
    };
    const first = listener();
    network.send(from.host, toHost, 'call', from.thread.effectMs, () => {
      const there = listener();
      // A process that has exited does not reconnect.
      if (there === undefined || (!from.thread.alive && there.thread !== first?.thread)) {
        breakOff();
        return;
      }
      const forgetEnd = there.thread.whenEnded(breakOff);
      const answer = (outcome: () => void): void => {
        forgetEnd();
        if (there.thread.alive) returnFrom(there.thread.effectMs, outcome);
      };
      there.thread.post(() => {
        startServing(() => serve(there)).then(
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
