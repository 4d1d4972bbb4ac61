/**
 * Renders reports as one self-contained HTML page. It loads nothing and runs only the script that draws the plots
 * (src/web/report.ts).
 */
import { amount } from '../../../base/amounts.js';
import { pageFile } from '../../../net/http/page-file.js';
import type { CompareReport } from '../compare-report.js';
import { COMPARE_SCHEMA } from '../compare-report.js';
import type { BenchReport } from '../read-report.js';
import { RUN_SCHEMA, type RunReport } from '../run-report.js';
import { comparisonFigures, renderComparison } from './compare-figures.js';
import { cpuFigure } from './cpu-figure.js';
import { renderFigure, renderTable, type Figure } from './figure.js';
import type { LabelledComparison, LabelledRun } from './labelled.js';
import { describeRun, seconds } from './labelled.js';
import { latencyFigure } from './latency-figure.js';
import { Markup, markup } from './markup.js';
import { memoryFigure } from './memory-figure.js';
import { recoveryFigure } from './recovery-figure.js';
import { throughputFigure } from './throughput-figure.js';

/** With more reports the lines become indistinguishable and the letters run out. */
export const MAX_REPORTS = 16;

export interface ReportFile {
  readonly file: string;
  readonly report: BenchReport;
}

/** @param files Between 1 and MAX_REPORTS reports. */
export function renderPage(files: readonly ReportFile[]): string {
  const runs: LabelledRun[] = [];
  const comparisons: LabelledComparison[] = [];
  files.forEach(({ file, report }, i) => {
    const letter = String.fromCharCode('A'.charCodeAt(0) + i);
    if (report.schema === RUN_SCHEMA) runs.push({ letter, series: runs.length, file, report });
    else comparisons.push({ letter, file, report });
  });
  const figures = runs.length === 0 ? [] : runFigures(runs);
  const compared = comparisons.map((comparison) => ({ comparison, figures: comparisonFigures(comparison) }));
  const all = [...figures, ...compared.flatMap((each) => each.figures)];
  const body = markup`<main>
<h1>dcache benchmark report</h1>
<noscript><p class="note">The plots need JavaScript. All their numbers are in the tables.</p></noscript>
${sharedNote(files)}
${figures.length === 0 ? undefined : markup`<section><h2>Runs</h2>${figures.map(renderFigure)}</section>`}
${compared.map((each) => renderComparison(each.comparison, each.figures))}
${renderOrigins(files)}
</main>
<script type="application/json" id="charts">${Markup.trusted(dataOf(all))}</script>`;
  return pageFile({ name: 'report', title: 'dcache benchmark report', body: body.text, asks: false }).html;
}

function runFigures(runs: readonly LabelledRun[]): readonly Figure[] {
  const recoveries = runs.filter(({ report }) => report.faults.length > 0).map(recoveryFigure);
  return [memoryFigure(runs), latencyFigure(runs), ...runs.map(throughputFigure), ...recoveries, cpuFigure(runs)];
}

/**
 * Serialises each figure's chart, by figure id, as JSON that cannot close its enclosing element or change the text
 * direction.
 */
function dataOf(figures: readonly Figure[]): string {
  const charts = Object.fromEntries(figures.map(({ id, chart }) => [id, chart]));
  const escaped = (character: string): string => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`;
  return JSON.stringify(charts)
    .replace(/[\u202a-\u202e\u2066-\u2069]/g, '\ufffd')
    .replace(/[<>&\u2028\u2029]/g, escaped);
}

/** Renders the main caveat for the reader: whether clients and servers shared a machine. */
function sharedNote(files: readonly ReportFile[]): Markup {
  const shared = files.filter(({ report }) => report.machine.sharedWithNodes).length;
  const qualifier = shared === files.length ? '' : ` in ${shared} of the ${files.length} reports`;
  const words =
    shared === 0
      ? 'Clients and servers ran on separate machines.'
      : `Clients and servers shared one machine${qualifier} and competed for CPU time. Compare the figures with each ` +
        'other, not with those of other machines.';
  return markup`<p class="note">${words}</p>`;
}

function renderOrigins(files: readonly ReportFile[]): Markup {
  const rows = files.map(({ file, report }, i) => {
    const { machine, workload } = report;
    const letter = String.fromCharCode('A'.charCodeAt(0) + i);
    const cells = [
      describeReport(report),
      report.startedAt,
      `${machine.cpus} × ${machine.cpuModel}, ${(machine.memoryBytes / 2 ** 30).toFixed(1)} GiB, ${machine.platform}`,
      machine.loadAverage.toFixed(1),
      machine.sharedWithNodes ? 'yes' : 'no',
      versionsOf(report),
      `${workload.name}: ${Object.entries(workload.mix)
        .map(([type, percent]) => `${percent}% ${type}`)
        .join(
          ', ',
        )}, ${workload.distribution}, ${amount(workload.keys)} keys of ${workload.keyBytes} bytes, values of ${amount(workload.valueBytes)}, seed ${workload.seed}`,
    ];
    return [
      `${letter}: ${file}`,
      ...cells.map((cell) => markup`<span class="words">${cell}</span>`),
      markup`<code class="words">dcache ${report.command}</code>`,
    ];
  });
  const head = [
    'report',
    'what',
    'began (UTC)',
    'machine',
    'load average at the start',
    'shared by clients and servers',
    'versions',
    'workload',
    'command',
  ];
  return markup`<section class="origins"><h2>Where the figures come from</h2>${renderTable({ head, rows }, 'Where the figures come from')}</section>`;
}

function describeReport(report: BenchReport): string {
  return report.schema === COMPARE_SCHEMA ? `comparison of ${report.systems.length} systems` : summarizeRun(report);
}

function summarizeRun(report: RunReport): string {
  const proxied = report.target.proxied ? ', through proxies for --cut, which add latency' : '';
  return `${describeRun(report)}, ${seconds(report.durationMs)} after ${seconds(report.warmUpMs)} of warm-up${proxied}`;
}

function versionsOf(report: RunReport | CompareReport): string {
  const others = report.schema === COMPARE_SCHEMA ? [...new Set(report.systems.map(({ version }) => version))] : [];
  return [`dcache ${report.dcacheVersion}`, `Node ${report.machine.node}`, ...others].join('; ');
}
