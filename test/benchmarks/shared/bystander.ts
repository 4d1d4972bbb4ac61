/** Observes what large requests cost the nodes and other clients. */
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Redis } from 'ioredis';
import { runLanes } from '../../../src/bench/measure/load.js';

/** Reads unrelated keys until `work` settles. Returns its result, and the latencies in ms in ascending order. */
export async function probeDuring<T>(client: Redis, pauseMs: number, work: Promise<T>): Promise<[T, number[]]> {
  const latenciesMs: number[] = [];
  let isDone = false;
  const probing = runLanes({ lanes: 1, until: () => isDone }, async (_, n) => {
    const sentAtMs = performance.now();
    await client.get(`other:${n}`);
    latenciesMs.push(performance.now() - sentAtMs);
    await sleep(pauseMs);
  });
  const [result] = await Promise.all([work.finally(() => (isDone = true)), probing]);
  return [result, latenciesMs.sort((a, b) => a - b)];
}

export function statusBytes(pid: number, field: 'VmRSS' | 'VmHWM'): number {
  return 1024 * Number(new RegExp(`${field}:\\s*(\\d+)`).exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]);
}

/** Returns the bytes that all processes have sent over the loopback interface, with their packet headers. */
export function loopbackBytes(): number {
  return Number(/\blo:\s*(\d+)/.exec(readFileSync('/proc/net/dev', 'utf8'))?.[1]);
}
