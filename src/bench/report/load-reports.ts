/** Reads report files sequentially and rejects any that is too large to be a report. */
import { readFile, stat } from 'node:fs/promises';
import { DcacheError, reasonOf } from '../../base/errors.js';
import type { ReportFile } from './page/page.js';
import { readReport } from './read-report.js';

/** A one-hour run with ten nodes and one-second windows produces 20 MB. */
const MAX_FILE_BYTES = 64 * 2 ** 20;

/** Loads the reports. Rejects with INVALID_ARGUMENT, naming the file, if one is unreadable or is not a report. */
export async function loadReports(files: readonly string[]): Promise<ReportFile[]> {
  const reports: ReportFile[] = [];
  for (const file of files) reports.push({ file, report: readReport(file, await textOf(file)) });
  return reports;
}

async function textOf(file: string): Promise<string> {
  try {
    const found = await stat(file);
    if (!found.isFile())
      throw new DcacheError('INVALID_ARGUMENT', `${file} is not a file; pass the report files themselves`);
    const { size } = found;
    if (size > MAX_FILE_BYTES)
      throw new DcacheError(
        'INVALID_ARGUMENT',
        `${file} has ${size} bytes, and the limit for a report is ${MAX_FILE_BYTES}; record it with a longer --window`,
      );
    return await readFile(file, 'utf8');
  } catch (error) {
    if (error instanceof DcacheError) throw error;
    const reason = reasonOf(error);
    throw new DcacheError('INVALID_ARGUMENT', `${file} cannot be read: ${reason}`, { cause: error });
  }
}
