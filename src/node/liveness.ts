/** Publishes the main thread's liveness counter, which the control thread reads (actors/control/main-watchdog.ts). */
import { newPublishedNumbers, NumbersReader, NumbersWriter } from '../actors/runtime/published-numbers.js';

const NAMES = ['beats'] as const;
/** The longest interval between two beats. */
const BEAT_MS = 200;
/** The beat interval as a fraction of the shortest timeout after which the thread is considered hung. */
const BEAT_SHARE = 0.4;

/** Creates the counter that the two threads share. It starts at 0. */
export function newLivenessMemory(): SharedArrayBuffer {
  return newPublishedNumbers(NAMES);
}

/** @param limitMs The time without a beat after which the thread is considered hung. */
export function beatMs(limitMs: number): number {
  return Math.max(1, Math.min(BEAT_MS, Math.floor(limitMs * BEAT_SHARE)));
}

/** Returns a function that publishes one beat. Call it every `beatMs` while this thread's event loop is running. */
export function livenessWriter(memory: SharedArrayBuffer): () => void {
  const writer = new NumbersWriter(memory, NAMES);
  let beats = 0;
  return () => writer.publish({ beats: ++beats });
}

/** Returns a function that reads the number of beats. */
export function livenessReader(memory: SharedArrayBuffer): () => number {
  const reader = new NumbersReader(memory, NAMES);
  return () => reader.read().beats;
}
