import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { sampleRun } from '../bench/report/sample-reports.js';
import { runInProcess } from '../support/run-in-process.js';

test('a page overwrites another only if that is named explicitly, and never the report', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'dcache-report-'));
  const report = async (...args: string[]): Promise<string> => {
    const { stdout, stderr } = await runInProcess(['bench', 'report', 'run.json', ...args], { cwd: folder });
    return stdout + stderr;
  };
  try {
    writeFileSync(join(folder, 'run.json'), JSON.stringify(sampleRun()));
    writeFileSync(join(folder, 'report.html'), 'of May');
    expect(await report()).toContain('The page is in report-2.html');
    expect(await report()).toContain('The page is in report-3.html');
    expect(readFileSync(join(folder, 'report.html'), 'utf8')).toBe('of May');
    expect(await report('--output', 'report.html')).toContain('The page is in report.html');
    expect(await report('--output', './run.json')).toContain('is the report itself');
    expect(JSON.parse(readFileSync(join(folder, 'run.json'), 'utf8'))).toEqual(sampleRun());
    expect(readdirSync(folder)).toHaveLength(4);
  } finally {
    rmSync(folder, { recursive: true });
  }
});
