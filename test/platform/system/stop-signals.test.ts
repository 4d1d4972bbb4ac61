import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { handleStopSignals } from '../../../src/platform/system/stop-signals.js';

let calls: string[];
let listenersBefore: readonly NodeJS.SignalsListener[];
let stopHandling: () => void;

const ownListeners = (signal: NodeJS.Signals): NodeJS.SignalsListener[] =>
  process.listeners(signal).filter((listener) => !listenersBefore.includes(listener));

function deliver(signal: NodeJS.Signals): void {
  for (const listener of ownListeners(signal)) listener(signal);
}

beforeEach(() => {
  vi.useFakeTimers();
  calls = [];
  listenersBefore = [...process.listeners('SIGINT'), ...process.listeners('SIGTERM')];
  stopHandling = handleStopSignals({
    onStop: (signal) => calls.push(`stop ${signal}`),
    onForce: (signal) => calls.push(`force ${signal}`),
  });
});

afterEach(() => {
  stopHandling();
  vi.runAllTimers();
  vi.useRealTimers();
});

test('signals within a second count as one, and a later one forces the exit', () => {
  deliver('SIGINT');
  deliver('SIGINT');
  vi.advanceTimersByTime(999);
  deliver('SIGTERM');
  expect(calls).toEqual(['stop SIGINT']);
  vi.runAllTimers();
  deliver('SIGTERM');
  deliver('SIGTERM');
  expect(calls).toEqual(['stop SIGINT', 'force SIGTERM']);
});

test('a duplicate is still absorbed after the command has finished', () => {
  deliver('SIGINT');
  stopHandling();
  expect(ownListeners('SIGINT')).toHaveLength(1);
  deliver('SIGINT');
  vi.runAllTimers();
  expect([calls, ownListeners('SIGINT')]).toEqual([['stop SIGINT'], []]);
});
