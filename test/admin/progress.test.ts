/** Tests that progress bars leave the terminal usable when a signal terminates the command. */
import { afterEach, expect, test, vi } from 'vitest';
import { startBars } from '../../src/cli/output/progress-bars.js';
import { progressLine, startProgress } from '../../src/admin/progress.js';

const wasTerminal = process.stderr.isTTY;
afterEach(() => {
  process.stderr.isTTY = wasTerminal;
  vi.restoreAllMocks();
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
  // eslint-disable-next-line no-control-regex
  expect(before).not.toMatch(/\x1b\[\?(25|7)l/);
});

test('the bar shrinks for its text, which is truncated only if it alone is too long', () => {
  const line = (note: string): string => progressLine(undefined, { progress: 0.5, maxWidth: 80 }, { name: 'n1', note });
  expect(line('short')).toBe(`n1 ${'='.repeat(20)}${'-'.repeat(20)} 50% | short`);
  expect(line('a'.repeat(40))).toBe(`n1 ${'='.repeat(10)}${'-'.repeat(10)} 50% | ${'a'.repeat(40)}`);
  expect(line('a'.repeat(69))).toBe(`n1 50% | ${'a'.repeat(69)}`);
  expect(line('a'.repeat(90))).toBe(`n1 50% | ${'a'.repeat(69)}…`);
});
