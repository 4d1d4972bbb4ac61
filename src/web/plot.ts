/** Wraps a uPlot plot that uses the page's colours and the available width, and is redrawn when either changes. */
import uPlot from 'uplot';

export type Options = Omit<uPlot.Options, 'width' | 'height'>;

/** The appearance defined by the style sheet. */
export interface PlotTheme {
  /** Returns the value of a CSS colour variable. */
  readonly colour: (name: string) => string;
  readonly axis: uPlot.Axis;
  /** Returns the style of a series. Lines differ by more than their colour. */
  readonly line: (series: number) => Pick<uPlot.Series, 'stroke' | 'width' | 'dash'>;
}

const DARK = matchMedia('(prefers-color-scheme: dark)');
const DASHES: readonly (readonly number[])[] = [
  [],
  [7, 4],
  [2, 3],
  [10, 3, 2, 3],
  [12, 5],
  [5, 2],
  [1, 4],
  [8, 3, 2, 3, 2, 3],
];

export class Plot {
  private readonly container: HTMLElement;
  private readonly height: number;
  private readonly options: (readTheme: PlotTheme) => Options;
  private plot: uPlot | undefined;
  private data: uPlot.AlignedData;

  /** @param container The container, which is in the page or about to be. */
  constructor(container: HTMLElement, height: number, options: Plot['options'], data: uPlot.AlignedData) {
    this.container = container;
    this.height = height;
    this.options = options;
    this.data = data;
    new ResizeObserver(() => this.fit()).observe(container);
    DARK.addEventListener('change', () => this.draw());
  }

  setData(data: uPlot.AlignedData): void {
    this.data = data;
    this.plot?.setData(data);
  }

  /** Redraws the plot with fresh options. */
  draw(): void {
    this.plot?.destroy();
    const { clientWidth: width } = this.container;
    if (width > 0)
      this.plot = new uPlot({ ...this.options(readTheme()), width, height: this.height }, this.data, this.container);
  }

  private fit(): void {
    const { clientWidth: width } = this.container;
    if (this.plot === undefined) this.draw();
    else if (width > 0 && width !== this.plot.width) this.plot.setSize({ width, height: this.height });
  }
}

function readTheme(): PlotTheme {
  const style = getComputedStyle(document.documentElement);
  const colour = (name: string): string => style.getPropertyValue(name).trim();
  return {
    colour,
    axis: { stroke: colour('--soft'), grid: { stroke: colour('--rule'), width: 1 }, ticks: { show: false } },
    line: (series) => ({ stroke: colour(`--s${series % 8}`), width: 2, dash: [...(DASHES[series % 8] ?? [])] }),
  };
}
