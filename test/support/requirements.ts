/**
 * Declares what a conditional test needs. A run ends by listing the skipped tests with these reasons, and fails if a
 * test was skipped without one (bin/tooling/test-report.mjs).
 *
 *     test('...', NEEDS_LINUX, () => {});
 *     test('...', { ...needs('promtool', hasPromtool), timeout }, () => {});
 */
import { existsSync } from 'node:fs';
import type { TestOptions } from 'vitest';

declare module 'vitest' {
  interface TaskMeta {
    skipReason?: string;
  }
}

export type Requirement = Pick<TestOptions, 'skip' | 'meta'>;

/** Returns the options of a test or suite that is skipped unless `what` is available. */
export const needs = (what: string, isAvailable: boolean): Requirement =>
  isAvailable ? {} : { skip: true, meta: { skipReason: `needs ${what}` } };

export const NEEDS_LINUX = needs('Linux', process.platform === 'linux');
export const NEEDS_DEV_FULL = needs('/dev/full', existsSync('/dev/full'));
