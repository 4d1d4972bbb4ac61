/** Widens the HTTP/2 flow-control windows of grpc-js. */
import { EventEmitter } from 'node:events';
import type { Http2Session } from 'node:http2';
import type { Server } from '@grpc/grpc-js';

/**
 * The flow-control window. With HTTP/2's default of 64 KiB, a window update would be needed every few batches of
 * replies.
 */
export const WINDOW_BYTES = 1024 * 1024;

const isObject = (value: unknown): value is object => typeof value === 'object' && value !== null;

/**
 * Widens the flow-control window of each stream. Call it before the server is bound.
 *
 * grpc-js honours `grpc-node.flow_control_window` only on the client side (grpc-node, pull request 3058), so a server
 * accepts 64 KiB per round trip: half a minute for 64 MiB on a busy machine. Until that changes, the option is written
 * where its server reads its HTTP/2 settings. Those fields are private. If a later version moves them, everything still
 * works with HTTP/2's default window.
 */
export function widenStreamWindows(server: Server): void {
  const options: unknown = Reflect.get(server, 'commonServerOptions');
  if (!isObject(options)) return;
  const settings: unknown = Reflect.get(options, 'settings');
  Reflect.set(options, 'settings', { ...(isObject(settings) ? settings : {}), initialWindowSize: WINDOW_BYTES });
}

/** Widens the flow-control window of each connection, which all its streams share. Call it when the server is bound. */
export function widenConnectionWindows(server: Server): void {
  const listeners: unknown = Reflect.get(server, 'http2Servers');
  if (!(listeners instanceof Map)) return;
  for (const listener of listeners.keys()) {
    if (!(listener instanceof EventEmitter)) continue;
    listener.on('session', (session: Http2Session) => session.setLocalWindowSize(WINDOW_BYTES));
  }
}
