/** The main thread's sign of life, read by the control thread (actors/control/main-watchdog.ts). */
import { newPublishedNumbers, NumbersReader, NumbersWriter } from '../actors/runtime/published-numbers.js';

const NAMES = ['beats'] as const;
/** The longest time between two beats. */
const BEAT_MS = 200;
/** Of the shortest time after which the thread is taken for hung. */
const BEAT_SHARE = 0.4;

/** Shared by the two threads; starts at 0. */
export function newLivenessMemory(): SharedArrayBuffer {
  return newPublishedNumbers(NAMES);
}

/** @param limitMs without a beat, after which somebody takes the thread for hung */
export function beatMs(limitMs: number): number {
  return Math.max(1, Math.min(BEAT_MS, Math.floor(limitMs * BEAT_SHARE)));
}

/** Gives what beats once. It is to be called every `beatMs` for as long as this thread's event loop turns. */
export function livenessWriter(memory: SharedArrayBuffer): () => void {
  const writer = new NumbersWriter(memory, NAMES);
  let beats = 0;
  return () => writer.publish({ beats: ++beats });
}

/** How often it has beaten. */
export function livenessReader(memory: SharedArrayBuffer): () => number {
  const reader = new NumbersReader(memory, NAMES);
  return () => reader.read().beats;
}
