import { expect, test } from 'vitest';
import { DcacheError, internalFailure } from '../../../src/base/errors.js';
import { errorFields } from '../../../src/base/log.js';
import { NULL_METRICS } from '../../../src/base/metrics.js';
import { InternalErrors } from '../../../src/service/containment/internal-errors.js';
import { PlantedBug } from '../../support/planted-bug.js';
import { recordingLogger } from '../../support/recording-logger.js';

function open(): { errors: InternalErrors; logger: ReturnType<typeof recordingLogger>; clock: { nowMs: number } } {
  const [logger, clock] = [recordingLogger(), { nowMs: 0 }];
  return { errors: new InternalErrors({ logger, metrics: NULL_METRICS, wallMs: () => clock.nowMs }), logger, clock };
}

test('a repeated error is counted each time, and logged with its stack every ten seconds', () => {
  const { errors, logger, clock } = open();
  for (; clock.nowMs < 25_000; clock.nowMs += 10) errors.record(new PlantedBug(), 'request');
  expect(errors.reports).toMatchObject([{ count: 2_500, firstAtMs: 0, lastAtMs: 24_990 }]);
  expect(logger.records).toHaveLength(3);
  expect(JSON.stringify(logger.records[0])).toContain('internal-errors.test.ts');
});

test('a report does not quote the data that an error names', () => {
  const { errors } = open();
  for (const message of ['Unexpected token, "secret" is not valid JSON', 'Cannot convert secret to a BigInt'])
    errors.record(Object.assign(new PlantedBug(), { message }), 'request');
  expect(JSON.stringify(errors.reports)).not.toContain('secret');
});

test('data that looks like a frame stays out of the stack', () => {
  const { errors } = open();
  const message = 'cannot parse "a\n    at secret (b)"';
  errors.record(
    Object.assign(new PlantedBug(), { message, stack: `PlantedBug: ${message}\n    at parse (c)` }),
    'request',
  );
  expect(errors.reports[0]?.stack).toBe('at parse (c)');
});

test('only an unexpected error is recorded and replaced', () => {
  const { errors } = open();
  for (const expected of [new DcacheError('STORE_FULL', 'full'), internalFailure(true)])
    expect(errors.failureOf(expected, false)).toBe(expected);
  expect(errors.reports).toEqual([]);
  expect([false, true].map((isWrite) => errors.failureOf(new PlantedBug(), isWrite).outcome)).toEqual([
    'not-done',
    'unknown',
  ]);
});

test('background work that only logs its failures has its bugs recorded', () => {
  const { errors } = open();
  const logger = recordingLogger();
  const recording = errors.recording(logger).child('recovery');
  for (const error of [new Error('ENOSPC'), new DcacheError('UNREACHABLE', 'gone'), new PlantedBug()])
    recording.warn(errorFields(error), 'a rebuild failed');
  expect([logger.records.length, errors.reports.length]).toEqual([2, 1]);
});
