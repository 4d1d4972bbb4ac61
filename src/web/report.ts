/** Draws each plot of a benchmark report into its container, from the data embedded in the page. */
import type { Chart } from '../bench/report/page/chart.js';
import { drawLines } from './line-chart.js';
import { drawRows } from './row-chart.js';

const charts = JSON.parse(document.getElementById('charts')?.textContent ?? '{}') as Readonly<Record<string, Chart>>;

for (const container of document.querySelectorAll<HTMLElement>('[data-chart]')) {
  const chart = charts[container.dataset['chart'] ?? ''];
  if (chart?.type === 'lines') drawLines(container, chart);
  else if (chart?.type === 'rows') drawRows(container, chart);
}
