/** Draws a chart with one row per name, and bars, ranges and marks along a numeric axis. */
import type uPlot from 'uplot';
import { amount } from '../base/amounts.js';
import type { RowChart } from '../bench/report/page/chart.js';
import { Plot, type PlotTheme, type Options } from './plot.js';

const ROW_HEIGHT = 46;
const AXIS_HEIGHT = 100;
/** The sizes of bars and marks, as fractions of the row height. */
const BAR = 0.5;
const THIN = 0.08;
const MARK = 0.13;
const CHAR_WIDTH = 7.5;

export function drawRows(container: HTMLElement, chart: RowChart): void {
  const height = AXIS_HEIGHT + ROW_HEIGHT * chart.names.length;
  new Plot(container, height, (style) => optionsOf(chart, style), [
    [0, Math.max(chart.most, 1e-9)],
    [null, null],
  ]);
}

function optionsOf(chart: RowChart, style: PlotTheme): Options {
  const { names, unit, most } = chart;
  const longest = Math.max(2, ...names.map((name) => name.length));
  return {
    legend: { show: false },
    cursor: { show: false },
    scales: {
      x: { time: false, range: [0, Math.max(most, 1e-9) * 1.03] },
      y: { range: [-0.5, names.length - 0.5], dir: -1 },
    },
    axes: [
      { ...style.axis, label: unit, space: 70, values: (_, ticks) => ticks.map(amount) },
      {
        ...style.axis,
        grid: { show: false },
        size: Math.min(150, 16 + CHAR_WIDTH * longest),
        splits: () => names.map((_, row) => row),
        values: () => names.map((name) => (name.length > 18 ? `${name.slice(0, 17)}…` : name)),
      },
    ],
    series: [{}, {}],
    hooks: { draw: [(plot) => draw(plot, chart, style)] },
  };
}

function draw(plot: uPlot, { names, bars, marks }: RowChart, { colour }: PlotTheme): void {
  const { ctx } = plot;
  const rowHeight = plot.bbox.height / Math.max(1, names.length);
  const toX = (value: number): number => plot.valToPos(value, 'x', true);
  const middle = (row: number): number => plot.bbox.top + (row + 0.5) * rowHeight;
  ctx.save();
  for (const { row, from, to, series, isThin } of bars) {
    const height = rowHeight * (isThin === true ? THIN : BAR);
    ctx.fillStyle = colour(`--s${series % 8}`);
    ctx.fillRect(toX(from), middle(row) - height / 2, Math.max(1, toX(to) - toX(from)), height);
  }
  ctx.fillStyle = ctx.strokeStyle = colour('--ink');
  for (const { row, at, style } of marks) {
    const [x, y, size] = [toX(at), middle(row) + (style === 'dot' ? 0 : rowHeight * 0.36), rowHeight * MARK];
    ctx.beginPath();
    if (style === 'dot') ctx.arc(x, y, size, 0, 2 * Math.PI);
    else if (style === 'floor') triangle(ctx, x, y, size);
    else diamond(ctx, x, y, size);
    if (style === 'copies') ctx.stroke();
    else ctx.fill();
  }
  ctx.restore();
}

function triangle(ctx: CanvasRenderingContext2D, x: number, y: number, size: number): void {
  ctx.moveTo(x, y - size);
  ctx.lineTo(x + size, y + size);
  ctx.lineTo(x - size, y + size);
  ctx.closePath();
}

function diamond(ctx: CanvasRenderingContext2D, x: number, y: number, size: number): void {
  ctx.moveTo(x, y - size);
  ctx.lineTo(x + size, y);
  ctx.lineTo(x, y + size);
  ctx.lineTo(x - size, y);
  ctx.closePath();
}
