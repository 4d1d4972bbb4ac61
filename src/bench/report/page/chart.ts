/** Describes the chart of a figure as plain data, which the page's script draws (src/web/report.ts). */

export type Chart = LineChart | RowChart;

/** A line chart over a numeric axis. */
export interface LineChart {
  readonly type: 'lines';
  /** On the `percentiles` scale each additional nine has the same width, and 100 has its own position at the end. */
  readonly x: { readonly unit: string; readonly scale: 'linear' | 'percentiles'; readonly max: number };
  readonly y: { readonly unit: string; readonly scale: 'linear' | 'log' };
  readonly lines: readonly {
    readonly label: string;
    readonly series: number;
    readonly points: readonly (readonly [x: number, y: number])[];
  }[];
  readonly shaded?: { readonly from: number; readonly to: number };
  readonly markers?: readonly { readonly at: number; readonly label: string }[];
}

/** A chart with one row per name, and bars, ranges and marks along a numeric axis. */
export interface RowChart {
  readonly type: 'rows';
  readonly unit: string;
  readonly names: readonly string[];
  readonly most: number;
  readonly bars: readonly {
    readonly row: number;
    readonly from: number;
    readonly to: number;
    readonly series: number;
    /** Marks the bar as a range from minimum to maximum. */
    readonly isThin?: true;
  }[];
  readonly marks: readonly { readonly row: number; readonly at: number; readonly style: MarkStyle }[];
}

export type MarkStyle = 'dot' | 'floor' | 'copies';

/** Stacks the bars of a row end to end, starting at 0. */
export function stacked(
  row: number,
  parts: readonly { readonly series: number; readonly length: number }[],
): RowChart['bars'] {
  let end = 0;
  return parts.map(({ series, length }) => {
    const from = end;
    end += length;
    return { row, from, to: end, series };
  });
}
