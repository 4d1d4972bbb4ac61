/** Tests the text of progress bars, and that they leave the terminal usable when a signal terminates the command. */
import { afterEach, expect, test, vi } from 'vitest';
import { startBars } from '../../../src/cli/output/progress-bars.js';
import { progressLine, RateEstimate, startProgress } from '../../../src/cli/output/progress.js';

const wasTerminal = process.stderr.isTTY;
afterEach(() => {
  process.stderr.isTTY = wasTerminal;
  vi.restoreAllMocks();
  vi.useRealTimers();
});

test('neither hides the cursor nor changes line wrapping, which a kill would leave behind', async () => {
  const shown: string[] = [];
  process.stderr.isTTY = true;
  vi.spyOn(process.stderr, 'write').mockImplementation((text) => shown.push(String(text)) > 0);
  const progress = await startProgress(10, true);
  const bars = await startBars();
  progress.update(5, 'so far');
  bars?.update('n1', 50, 'so far');
  const before = shown.join('');
  progress.stop();
  bars?.stop();
  expect(before).toContain('0%');
  // eslint-disable-next-line no-control-regex -- terminal escape sequences are what is checked
  expect(before).not.toMatch(/\x1b\[\?(25|7)l/);
});

test('the bar shrinks for its text, which is truncated only if it alone is too long', () => {
  const line = (note: string): string => progressLine(undefined, { progress: 0.5, maxWidth: 80 }, { name: 'n1', note });
  expect(line('short')).toBe(`n1 ${'='.repeat(20)}${'-'.repeat(20)} 50% | short`);
  expect(line('a'.repeat(40))).toBe(`n1 ${'='.repeat(10)}${'-'.repeat(10)} 50% | ${'a'.repeat(40)}`);
  expect(line('a'.repeat(69))).toBe(`n1 50% | ${'a'.repeat(69)}`);
  expect(line('a'.repeat(90))).toBe(`n1 50% | ${'a'.repeat(69)}…`);
});

test('the rate and the remaining time appear after a second, and follow the last ten seconds', () => {
  const estimate = new RateEstimate(1_000_000, 'keys');
  expect(estimate.update(0, 5_000)).toBe('');
  expect(estimate.update(900, 5_900)).toBe('');
  expect(estimate.update(1_000, 6_000)).toBe('1,000 keys/s, 16 min left');
  expect(estimate.update(9_000, 6_500)).toBe('1,000 keys/s, 16 min left');
  const later = Array.from({ length: 10 }, (_, i) => estimate.update(51_000 + 50_000 * i, 7_000 + 1_000 * i));
  expect(later.at(-1)).toBe('50,000 keys/s, 10 s left');
});

test('stalled work has no remaining time, and work that restarts is measured anew', () => {
  const estimate = new RateEstimate(8 << 20, 'bytes');
  estimate.update(0, 0);
  expect(estimate.update(4 << 20, 2_000)).toBe('2.0 MiB/s, 2 s left');
  expect(estimate.update(4 << 20, 60_000)).toBe('0 B/s');
  expect(estimate.update(0, 61_000)).toBe('');
  expect(estimate.update(1 << 20, 62_000)).toBe('1.0 MiB/s, 7 s left');
});

test('a bar with a unit shows its rate after its note', async () => {
  const shown: string[] = [];
  process.stderr.isTTY = true;
  vi.useFakeTimers();
  vi.spyOn(process.stderr, 'write').mockImplementation((text) => shown.push(String(text)) > 0);
  const progress = await startProgress(30, true, 'keys');
  progress.update(0, 'copying');
  vi.advanceTimersByTime(1_000);
  progress.update(10, 'copying');
  vi.advanceTimersByTime(1_000);
  progress.stop();
  expect(shown.join('')).toContain('33% | copying, 10 keys/s, 2 s left');
});
