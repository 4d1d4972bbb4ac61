import { Args, Flags } from '@oclif/core';
import { existsSync, realpathSync } from 'node:fs';
import { DcacheError } from '../../../base/errors.js';
import { BaseCommand } from '../../base-command.js';
import { checkOutput, replaceFiles } from '../../output/output-file.js';

const DEFAULT_OUTPUT = 'report.html';
const MAX_OUTPUTS = 10_000;

export interface WrittenPage {
  readonly output: string;
  readonly bytes: number;
  readonly reports: number;
}

export default class BenchReport extends BaseCommand {
  static override summary = 'Render reports of bench run and bench compare as one HTML page with plots';
  static override description =
    'The page is one self-contained HTML file. It shows memory by class beside the theoretical floor and ' +
    'full copies, latency, throughput over time with faults and the longest stall, recovery, CPU time, and ' +
    'the ratios of comparisons. Several runs are shown side by side.';
  static override examples = [
    '<%= config.bin %> bench report run.json',
    '<%= config.bin %> bench report ecc.json raft.json compare.json --output report.html',
  ];
  static override strict = false;
  static override args = {
    FILE: Args.string({ description: 'reports written by bench run or bench compare with --output', required: true }),
  };
  static override flags = {
    output: Flags.string({
      char: 'o',
      description: `write the page to this file [default: ${DEFAULT_OUTPUT}, or report-2.html and so on if that exists]`,
      env: 'DCACHE_OUTPUT',
      helpValue: 'FILE',
    }),
  };

  async run(): Promise<WrittenPage> {
    const { argv, flags } = await this.parse(BenchReport);
    const { loadReports } = await import('../../../bench/report/load-reports.js');
    const { renderPage, MAX_REPORTS } = await import('../../../bench/report/page/page.js');
    const files = argv.map(String);
    if (files.length > MAX_REPORTS)
      throw new DcacheError('INVALID_ARGUMENT', `${files.length} files; one page shows at most ${MAX_REPORTS}`);
    const reports = await loadReports(files);
    const output = flags.output ?? freeOutput();
    if (files.some((file) => isSameFile(file, output)))
      throw new DcacheError(
        'INVALID_ARGUMENT',
        `--output: ${output} is the report itself, which the page would replace`,
      );
    checkOutput(output);
    const page = renderPage(reports);
    replaceFiles({ path: output, content: page, mode: 'ordinary' });
    this.log(`The page is in ${output}; open it in a browser`);
    return { output, bytes: Buffer.byteLength(page), reports: files.length };
  }
}

/** Returns an unused output name, so that an earlier report's page is not overwritten unless requested. */
function freeOutput(): string {
  for (let number = 2; existsSync(DEFAULT_OUTPUT) && number < MAX_OUTPUTS; number++) {
    const name = DEFAULT_OUTPUT.replace('.', `-${number}.`);
    if (!existsSync(name)) return name;
  }
  return DEFAULT_OUTPUT;
}

function isSameFile(one: string, other: string): boolean {
  return existsSync(one) && existsSync(other) && realpathSync(one) === realpathSync(other);
}
