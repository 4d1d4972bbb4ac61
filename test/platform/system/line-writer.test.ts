import { execFileSync } from 'node:child_process';
import { closeSync, constants, mkdtempSync, openSync, readFileSync, readSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { LineWriter } from '../../../src/platform/system/line-writer.js';
import { NEEDS_DEV_FULL } from '../../support/requirements.js';
import { LONG_TIMEOUT_MS } from '../../support/wait-for.js';

let folder: string;
const open: number[] = [];

const opened = (path: string, flags: string | number): number => {
  const fd = openSync(path, flags);
  open.push(fd);
  return fd;
};

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'dcache-lines-'));
});

afterEach(() => {
  for (const fd of open.splice(0)) closeSync(fd);
  rmSync(folder, { recursive: true });
});

/** Creates a pipe without a reader, which accepts some tens of kilobytes and then fails with EAGAIN. */
function pipe(): { readonly readEnd: number; readonly writeEnd: number } {
  const path = join(folder, 'pipe');
  execFileSync('mkfifo', [path]);
  const readEnd = opened(path, constants.O_RDONLY | constants.O_NONBLOCK);
  return { readEnd, writeEnd: opened(path, constants.O_WRONLY | constants.O_NONBLOCK) };
}

test('lines are written intact and in order', async () => {
  const path = join(folder, 'log');
  const writer = new LineWriter(opened(path, 'a'));
  const lines = Array.from({ length: 500 }, (_, i) => `line ${i} äöü\n`);
  for (const line of lines) writer.write(line);
  await writer.flush(LONG_TIMEOUT_MS);
  expect(readFileSync(path, 'utf8')).toBe(lines.join(''));
});

test('flushSync writes pending lines before it returns', async () => {
  const path = join(folder, 'log');
  const writer = new LineWriter(opened(path, 'a'));
  writer.write('under way\n');
  writer.write('waiting\n');
  writer.flushSync();
  expect(readFileSync(path, 'utf8')).toContain('waiting\n');
  await writer.flush(LONG_TIMEOUT_MS);
  expect(readFileSync(path, 'utf8').split('\n').sort()).toEqual(['', 'under way', 'waiting']);
});

describe('a reader that hangs', () => {
  test('drops lines beyond the limit, and the next written line is preceded by their count', async () => {
    const { readEnd, writeEnd } = pipe();
    const writer = new LineWriter(writeEnd, 64 * 1024);
    const line = `${'x'.repeat(1023)}\n`;
    for (let i = 0; i < 1000; i++) writer.write(line);
    const drain = setInterval(() => {
      try {
        const chunk = Buffer.alloc(1024 * 1024);
        received += chunk.toString('latin1', 0, readSync(readEnd, chunk));
      } catch (error) {
        // An empty pipe is expected between two writes.
        if (!(error instanceof Error && 'code' in error && error.code === 'EAGAIN')) throw error;
      }
    }, 1);
    let received = '';
    await writer.flush(LONG_TIMEOUT_MS);
    writer.write('afterwards\n');
    await writer.flush(LONG_TIMEOUT_MS);
    await expect.poll(() => received).toContain('afterwards\n');
    clearInterval(drain);
    const notice = /\{"level":"warn".*"lostLines":(\d+).*\}\n/.exec(received);
    const survived = received.split('\n').filter((text) => text.startsWith('xxx')).length;
    expect(Number(notice?.[1])).toBe(1000 - survived);
    expect(survived).toBeGreaterThanOrEqual(64);
  });

  test('does not block flush beyond its timeout, nor flushSync forever', async () => {
    const { writeEnd } = pipe();
    const writer = new LineWriter(writeEnd);
    for (let i = 0; i < 1000; i++) writer.write(`${'x'.repeat(1023)}\n`);
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    onTestFinished(() => void vi.useRealTimers());
    const onFlushed = vi.fn();
    void writer.flush(100).then(onFlushed);
    await vi.advanceTimersByTimeAsync(99);
    expect(onFlushed).not.toHaveBeenCalled();
    await vi.advanceTimersByTimeAsync(1);
    expect(onFlushed).toHaveBeenCalled();

    // The pauses of flushSync are added up instead of being waited for.
    let pausedMs = 0;
    const wait = vi.spyOn(Atomics, 'wait').mockImplementation((_cells, _index, _value, ms = Infinity) => {
      pausedMs += ms;
      if (pausedMs > 10_000) throw new Error('flushSync does not give up');
      return 'timed-out';
    });
    onTestFinished(() => wait.mockRestore());
    // All earlier lines may be in an asynchronous write, which flushSync leaves alone.
    for (let i = 0; i < 1000; i++) writer.write(`${'x'.repeat(1023)}\n`);
    writer.flushSync();
    expect(pausedMs).toBeGreaterThan(0);
    expect(pausedMs).toBeLessThanOrEqual(500);
  });
});

// Only Linux has a file that is always full.
describe('a disk that is full', NEEDS_DEV_FULL, () => {
  test('drops lines but stops neither the writer nor flushSync', async () => {
    const writer = new LineWriter(opened('/dev/full', 'w'));
    writer.write('a\n');
    await expect(writer.flush(LONG_TIMEOUT_MS)).resolves.toBeUndefined();
    writer.write('b\n');
    writer.write('c\n');
    expect(() => writer.flushSync()).not.toThrow();
    await expect(writer.flush(LONG_TIMEOUT_MS)).resolves.toBeUndefined();
  });

  test('is followed, once there is space, by the count of dropped lines', async () => {
    const path = join(folder, 'target');
    const fd = opened('/dev/full', 'w');
    const writer = new LineWriter(fd);
    for (const line of ['a\n', 'b\n', 'c\n']) {
      writer.write(line);
      await writer.flush(LONG_TIMEOUT_MS);
    }
    // The same descriptor number now refers to a file that accepts writes.
    closeSync(fd);
    expect(openSync(path, 'a')).toBe(fd);
    writer.write('d\n');
    await writer.flush(LONG_TIMEOUT_MS);
    expect(readFileSync(path, 'utf8')).toMatch(/^\{.*"lostLines":3,.*\}\nd\n$/);
  });
});
