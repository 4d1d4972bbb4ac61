/**
 * Implements the two ways to generate load.
 *
 * *Closed loop*: each of a fixed number of clients sends its next request when the previous one completes. When the
 * system stalls, the clients stall with it, and the requests that they would have sent meanwhile are missing from the
 * results (coordinated omission).
 *
 * *Open loop*: requests are sent at a fixed rate regardless of earlier ones, as by independent users. Latency is
 * measured from when a request was due, not from when it was sent, so a stall affects every request that would have
 * arrived during it.
 */

/**
 * Sends one request and resolves when it completes. Never rejects: the sender counts its own failures.
 * @param dueMs When the request was due, on the `performance` clock.
 */
export type SendOne = (dueMs: number) => Promise<void>;

export interface Span {
  /** The end time, on the `performance` clock. */
  readonly endsAtMs: number;
  /** Once this signal is aborted, no further request is sent. */
  readonly signal?: AbortSignal | undefined;
}

/**
 * Runs a closed loop and resolves when the last request completes. Each client sends at least one request, even if the
 * machine stalls for the whole span, because a round without requests has no rate.
 * @param clients At least 1.
 */
export function closedLoop(clients: number, { endsAtMs, signal }: Span, send: SendOne): Promise<void> {
  const until = (sent: number): boolean => signal?.aborted === true || (sent > 0 && performance.now() >= endsAtMs);
  return runLanes({ lanes: clients, until }, () => send(performance.now()));
}

/** Drives a closed loop: each lane repeats `send` until the condition holds. `sent` counts the calls of that lane. */
export async function runLanes(
  { lanes, until }: { readonly lanes: number; readonly until: (sent: number) => boolean },
  send: (lane: number, sent: number) => Promise<unknown>,
): Promise<void> {
  const running = Array.from({ length: lanes }, async (_, lane) => {
    for (let sent = 0; !until(sent); sent++) await send(lane, sent);
  });
  await Promise.all(running);
}

/**
 * The maximum number of requests in flight in the open loop. Further requests that fall due wait, and the wait counts
 * towards their latency.
 */
const MAX_IN_FLIGHT = 16_384;
/** The resolution of Node's timers. */
const TICK_MS = 1;

/** The tolerance for rounding errors in sums of times, as a fraction of a request. */
const ROUNDING = 1e-6;

/**
 * Runs an open loop and resolves when the last request completes.
 * @param perSecond The request rate, above 0.
 * @param startsAtMs When the first request is due, on the `performance` clock.
 */
export async function openLoop(
  perSecond: number,
  startsAtMs: number,
  { endsAtMs, signal }: Span,
  send: SendOne,
): Promise<void> {
  // A request that is due at the very end, or a rounding error before it, is not part of the run.
  const total = Math.ceil(((endsAtMs - startsAtMs) * perSecond) / 1000 - ROUNDING);
  const dueMs = (n: number): number => startsAtMs + (n * 1000) / perSecond;
  let sent = 0;
  let inProgress = 0;
  let onAllDone: () => void = () => undefined;
  const allDone = new Promise<void>((resolve) => (onAllDone = resolve));
  const isOver = (): boolean => sent >= total || signal?.aborted === true;
  const sendDue = (): void => {
    const nowMs = performance.now();
    while (!isOver() && inProgress < MAX_IN_FLIGHT && dueMs(sent) <= nowMs) {
      inProgress++;
      void send(dueMs(sent++)).then(() => {
        inProgress--;
        if (inProgress === 0 && isOver()) onAllDone();
      });
    }
    if (!isOver()) setTimeout(sendDue, Math.max(TICK_MS, Math.min(TICK_MS * 100, dueMs(sent) - nowMs)));
    else if (inProgress === 0) onAllDone();
  };
  sendDue();
  await allDone;
}
