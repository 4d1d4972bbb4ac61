/** Draws a time-series chart with a summary sentence. */
import type uPlot from 'uplot';
import { element } from './element.js';
import { term } from './meanings.js';
import { Plot, type PlotTheme, type Options } from './plot.js';

export interface TimeChartOptions {
  readonly title: string;
  /** Formats a value with its unit. */
  readonly present: (value: number) => string;
  /** The minimum extent of the value axis. */
  readonly minRange: number;
  /** The allowed grid-line spacings, in ascending order. Defaults to round numbers. */
  readonly steps?: readonly number[];
}

export interface Line {
  readonly label: string;
  readonly values: readonly (number | null)[];
}

const HEIGHT = 170;

/** Returns the indexes of values with gaps on both sides, which no line segment reaches. */
function isolatedPoints({ data }: uPlot, series: number): number[] | null {
  const values = data[series] ?? [];
  const isGap = (at: number): boolean => values[at] === null || values[at] === undefined;
  const found = Array.from(values, (_, i) => i).filter((i) => !isGap(i) && isGap(i - 1) && isGap(i + 1));
  return found.length === 0 ? null : found;
}

const clock = (seconds: number): string =>
  new Date(seconds * 1000).toLocaleTimeString([], {
    hour: '2-digit',
    minute: '2-digit',
    second: '2-digit',
    hour12: false,
  });

export class TimeChart {
  readonly node: HTMLElement;
  private readonly options: TimeChartOptions;
  private readonly summary = element('p', { class: 'summary' });
  private readonly plot: Plot;
  private labels: readonly string[] = [];

  constructor(options: TimeChartOptions) {
    this.options = options;
    const container = element('div', { class: 'plot', 'aria-hidden': 'true' });
    this.node = element('figure', {}, element('h3', {}, term(options.title)), this.summary, container);
    this.plot = new Plot(container, HEIGHT, (style) => this.plotOptions(style), [[]]);
  }

  /** @param times The timestamps in ms since the Unix epoch. */
  show(summary: string, times: readonly number[], lines: readonly Line[]): void {
    if (this.summary.textContent !== summary) this.summary.textContent = summary;
    this.plot.setData([times.map((ms) => ms / 1000), ...lines.map(({ values }) => [...values])]);
    const labels = lines.map(({ label }) => label);
    if (labels.join('\n') === this.labels.join('\n')) return;
    this.labels = labels;
    this.plot.draw();
  }

  private plotOptions({ axis, line }: PlotTheme): Options {
    const { present, minRange, steps } = this.options;
    return {
      // This leaves space for the last label of the axis.
      padding: [null, 28, null, null],
      scales: { y: { range: (_, __, max) => [0, Math.max(minRange, (max ?? 0) * 1.05)] } },
      axes: [
        { ...axis, space: 70, values: (_, ticks) => ticks.map(clock) },
        {
          ...axis,
          size: 66,
          values: (_, ticks) => ticks.map(present),
          ...(steps === undefined ? {} : { incrs: [...steps] }),
        },
      ],
      series: [
        { value: (_, seconds) => (seconds === null ? '–' : clock(seconds)) },
        ...this.labels.map((label, i) => ({
          ...line(i),
          label,
          points: { show: false, filter: isolatedPoints },
          spanGaps: false,
          value: (_: unknown, value: number | null) => (value === null ? '–' : present(value)),
        })),
      ],
    };
  }
}
