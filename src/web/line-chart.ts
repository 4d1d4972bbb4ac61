/** Draws a line chart over a numeric axis, with markers for events. */
import uPlot from 'uplot';
import { amount } from '../base/amounts.js';
import type { LineChart } from '../bench/report/page/chart.js';
import { Plot, type PlotTheme, type Options } from './plot.js';

const HEIGHT = 330;
const PERCENTILES = [0, 50, 90, 99, 99.9, 99.99, 99.999];
/** The radius of an event's numbered label. */
const LABEL_RADIUS = 9;

export function drawLines(container: HTMLElement, chart: LineChart): void {
  const at = (x: number): number => (chart.x.scale === 'percentiles' ? nines(x, chart.x.max) : x);
  const lines = chart.lines.map(({ points }) => points.map(([x, y]) => [at(x), y] as const));
  const tables = lines.map((points): uPlot.AlignedData => {
    // The two points of a step have the same x, so the later one is shifted slightly.
    const positions = points.map(([x], i) => (i > 0 && points[i - 1]?.[0] === x ? x + 1e-9 : x));
    return [positions, points.map(([, y]) => y)];
  });
  const data = tables.length === 0 ? ([[]] as uPlot.AlignedData) : uPlot.join(tables);
  new Plot(container, HEIGHT, (style) => optionsOf(chart, style), data);
}

/** Returns the number of nines in a percentile. The maximum gets its own position after the last. */
function nines(percentile: number, max: number): number {
  return percentile >= 100 ? max + 0.5 : Math.min(max, -Math.log10(1 - percentile / 100));
}

function optionsOf(chart: LineChart, style: PlotTheme): Options {
  const { x, y, lines } = chart;
  const isLog = y.scale === 'log';
  const shown = PERCENTILES.slice(0, x.max + 2);
  const percentiles: uPlot.Axis = {
    splits: () => [...shown.map((value) => nines(value, x.max)), x.max + 0.5],
    values: () => [...shown.map(String), 'max'],
  };
  return {
    legend: { show: false },
    cursor: { show: false },
    scales: {
      x: { time: false, range: [0, x.scale === 'percentiles' ? x.max + 0.5 : Math.max(x.max, 1e-3)] },
      y: isLog ? { distr: 3 } : { range: (_, __, max) => [0, Math.max(1, (max ?? 0) * 1.08)] },
    },
    axes: [
      { ...style.axis, label: x.unit, ...(x.scale === 'percentiles' ? percentiles : {}) },
      {
        ...style.axis,
        label: y.unit,
        size: 66,
        values: (_, ticks) => ticks.map((tick) => (tick === null ? '' : amount(tick))),
      },
    ],
    series: [
      {},
      ...lines.map(({ label, series }) => ({ ...style.line(series), label, spanGaps: true, points: { show: false } })),
    ],
    hooks: { drawClear: [(plot) => shade(plot, chart, style)], draw: [(plot) => markEvents(plot, chart, style)] },
  };
}

function shade(plot: uPlot, { shaded }: LineChart, { colour }: PlotTheme): void {
  if (shaded === undefined) return;
  const { ctx, bbox } = plot;
  const [from, to] = [plot.valToPos(shaded.from, 'x', true), plot.valToPos(shaded.to, 'x', true)];
  ctx.fillStyle = colour('--stall');
  ctx.fillRect(from, bbox.top, Math.max(2, to - from), bbox.height);
}

/** Draws numbered event lines. Neighbouring labels are at different heights, so that both stay readable. */
function markEvents(plot: uPlot, chart: LineChart, { colour }: PlotTheme): void {
  const { ctx, bbox } = plot;
  const size = LABEL_RADIUS * devicePixelRatio;
  ctx.save();
  ctx.font = `600 ${1.2 * size}px system-ui, sans-serif`;
  ctx.textAlign = 'center';
  ctx.textBaseline = 'middle';
  for (const [i, { at, label }] of (chart.markers ?? []).entries()) {
    const x = plot.valToPos(at, 'x', true);
    const y = bbox.top + size * (i % 2 === 0 ? 1 : 3.2);
    ctx.strokeStyle = ctx.fillStyle = colour('--ink');
    ctx.setLineDash([3, 3]);
    ctx.beginPath();
    ctx.moveTo(x, y);
    ctx.lineTo(x, bbox.top + bbox.height);
    ctx.stroke();
    ctx.beginPath();
    ctx.arc(x, y, size, 0, 2 * Math.PI);
    ctx.fill();
    ctx.fillStyle = colour('--ground');
    ctx.fillText(label, x, y);
  }
  ctx.restore();
}
