import { expect, test } from 'vitest';
import { SaturationWatch } from '../../../src/node/monitoring/saturation-watch.js';
import { renderRecorded } from '../../../src/platform/metrics/exposition.js';
import { MetricsRecorder } from '../../../src/platform/metrics/recorder.js';

test('saturation is reported from the second second of a flood until two seconds after it', () => {
  const work = { length: 7, saturatedMs: 0, commandMs: new Map([['eval', 60_000]]) };
  const metrics = new MetricsRecorder();
  let nowMs = 0;
  let due: (() => void) | undefined;
  const after = (_: number, task: () => void): (() => void) => {
    due = task;
    return () => (due = undefined);
  };
  const watch = new SaturationWatch(work, metrics, { nowMs: () => nowMs, after });
  const passSecond = (commands: Record<string, number> = {}): unknown => {
    for (const [command, ms] of Object.entries(commands)) {
      work.commandMs.set(command, (work.commandMs.get(command) ?? 0) + ms);
      work.saturatedMs += ms;
    }
    nowMs += 1_000;
    due?.();
    return watch.report;
  };
  watch.start();
  for (let i = 0; i < 5; i++) expect(passSecond()).toBeUndefined();
  const flood = { get: 250, zadd: 750 };
  expect(passSecond(flood)).toBeUndefined();
  expect(passSecond(flood)).toBeDefined();
  expect(passSecond(flood)).toEqual({ share: 1, command: 'zadd', commandShare: 0.75 });
  expect(passSecond()).toBeDefined();
  expect(passSecond()).toBeUndefined();
  expect(renderRecorded(metrics).split('\n')).toEqual(
    expect.arrayContaining([
      'dcache_saturated_seconds_total 3',
      'dcache_queued_work_seconds_total{command="zadd"} 2.25',
      'dcache_queued_tasks 7',
    ]),
  );
  watch.stop();
  expect(due).toBeUndefined();
});

test('a node that has queued nothing reports a time of zero', () => {
  const metrics = new MetricsRecorder();
  const work = { length: 0, saturatedMs: 0, commandMs: new Map<string, number>() };
  new SaturationWatch(work, metrics, { nowMs: () => 0, after: () => () => undefined }).start();
  expect(renderRecorded(metrics).split('\n')).toContain('dcache_queued_work_seconds_total{command="get"} 0');
});
