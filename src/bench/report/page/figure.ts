/** Renders a plot with its heading, summary, legend and data table. */
import type { Chart, MarkStyle } from './chart.js';
import { markup, type Insert, type Markup } from './markup.js';

export interface LegendItem {
  readonly label: string;
  /** The appearance: a bar or line with its series number, or a mark. */
  readonly style: { readonly type: 'bar' | 'line'; readonly series: number } | { readonly type: MarkStyle };
}

export interface Figure {
  /** An identifier within the page, from which element ids are built. Letters and digits only. */
  readonly id: string;
  readonly title: string;
  /** A description of what the plot shows, used as its text alternative. */
  readonly summary: string;
  readonly legend?: readonly LegendItem[];
  readonly chart: Chart;
  readonly table: Table;
}

export interface Table {
  readonly head: readonly string[];
  /** The first cell of a row is its heading. */
  readonly rows: readonly (readonly Insert[])[];
}

export function renderFigure({ id, title, summary, legend = [], table }: Figure): Markup {
  const keys = legend.length === 0 ? undefined : renderLegend(legend);
  return markup`<section class="figure" id="${id}"><h3>${title}</h3><p>${summary}</p>${keys}<div class="plot" data-chart="${id}" aria-hidden="true"></div>${renderTable(table, `${title}, in numbers`)}</section>
`;
}

export function renderTable({ head, rows }: Table, caption: string): Markup {
  return markup`<div class="table" tabindex="0" role="region" aria-label="${caption}"><table><caption>${caption}</caption><thead><tr>${head.map((cell) => markup`<th scope="col">${cell}</th>`)}</tr></thead><tbody>${rows.map(
    ([first, ...cells]) =>
      markup`<tr><th scope="row">${first}</th>${cells.map((cell) => markup`<td>${cell}</td>`)}</tr>`,
  )}</tbody></table></div>`;
}

function renderLegend(items: readonly LegendItem[]): Markup {
  return markup`<ul class="legend">${items.map(({ label, style }) => markup`<li><span class="key ${keyClass(style)}" aria-hidden="true"></span>${label}</li>`)}</ul>`;
}

function keyClass(style: LegendItem['style']): string {
  return 'series' in style ? `${style.type} s${style.series % 8}` : style.type;
}
