/**
 * Sets up TCP keepalive as Redis and Valkey do. Node can set only the idle time, so the probes are configured through
 * the optional package koffi. Without it they keep Node's schedule of ten, a second apart.
 */
import { createRequire } from 'node:module';
import type { Socket } from 'node:net';
import type * as Koffi from 'koffi';

const PROBES = 3;
const IPPROTO_TCP = 6;
/** TCP_KEEPINTVL and TCP_KEEPCNT from <netinet/tcp.h>. */
const OPTIONS: Partial<Record<NodeJS.Platform, { readonly interval: number; readonly count: number }>> = {
  linux: { interval: 5, count: 6 },
  darwin: { interval: 0x101, count: 0x102 },
};

type SetOption = (fd: number, level: number, name: number, value: Int32Array, bytes: number) => number;

/** It is bound on first use, and null if koffi is unavailable, which the node's log and `doctor` report. */
let setOption: SetOption | null | undefined;

function bindSetOption(): SetOption | null {
  try {
    const koffi = createRequire(import.meta.url)('koffi') as typeof Koffi;
    return koffi.load(null).func('int setsockopt(int fd, int level, int name, const void *value, uint32_t bytes)');
  } catch {
    return null;
  }
}

/** Makes the kernel probe the connection after `seconds` of silence, and give up after as many more. 0 disables that. */
export function setKeepalive(socket: Socket, seconds: number): void {
  socket.setKeepAlive(seconds > 0, 1000 * seconds);
  const options = OPTIONS[process.platform];
  const fd = (socket as { _handle?: { fd?: number } | null })._handle?.fd;
  if (seconds === 0 || options === undefined || fd === undefined) return;
  if (setOption === undefined) setOption = bindSetOption();
  // These values are valid, so the calls fail only for a connection that has ended.
  setOption?.(fd, IPPROTO_TCP, options.interval, Int32Array.of(Math.max(1, Math.floor(seconds / PROBES))), 4);
  setOption?.(fd, IPPROTO_TCP, options.count, Int32Array.of(PROBES), 4);
}
