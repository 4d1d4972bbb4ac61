import { expect, onTestFinished, test, vi } from 'vitest';
import { OmissionReport } from '../../../src/base/omission-report.js';
import { MigrationView } from '../../../src/cli/output/migration-view.js';

test('omissions are named before the cut-over is announced', () => {
  const write = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  onTestFinished(() => write.mockRestore());
  const leftOut = new OmissionReport();
  leftOut.add('type', Buffer.from('seen'), 'it has the module type MBbloom--');
  new MigrationView(1).show({ phase: 'in sync', lagMs: 0, lagBytes: 0, staleKeys: 0 }, leftOut);
  expect(write.mock.calls.join('')).toMatch(/seen: it has the module type.*Ready for the cut-over, except/s);
});
