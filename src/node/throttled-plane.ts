/** Slows writers down while their keyspace events and invalidations have a backlog. */
import type { KvPlane } from '../actors/rpc-server.js';
import type { SendWindow } from '../net/protocols/pubsub/send-window.js';

export function throttledPlane(plane: KvPlane, throttle: SendWindow['throttle']): KvPlane {
  return {
    ask: (request, timeoutMs, forwarded, caller) => plane.ask(request, timeoutMs, forwarded, throttle(request, caller)),
    ...(plane.tryFastRead && { tryFastRead: plane.tryFastRead.bind(plane) }),
    ...(plane.holdable && { holdable: plane.holdable.bind(plane) }),
    ...(plane.whenSettled && { whenSettled: plane.whenSettled.bind(plane) }),
    get requestsInFlight() {
      return plane.requestsInFlight ?? 0;
    },
    get notServing() {
      return plane.notServing;
    },
    get shortage() {
      return plane.shortage;
    },
    get currentView() {
      return plane.currentView;
    },
  };
}
