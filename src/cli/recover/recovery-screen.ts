/** Displays the progress of `cluster recover`: one bar per node on a terminal, and otherwise an occasional line. */
import {
  describeEvent,
  describeProgress,
  type ProgressEvent,
  type RecoveryEvent,
} from '../../service/reports/status/recovery-events.js';
import { startBars, type ProgressBars } from '../output/progress-bars.js';

/** The interval between two lines about the same stage of a node when there are no bars. */
const LINE_MS = 5_000;

export class RecoveryScreen {
  private readonly print: (line: string) => void;
  private readonly bars: ProgressBars | undefined;
  /** What was last printed for each node. */
  private readonly lastShown = new Map<string, { readonly stage: string; readonly atMs: number }>();

  private constructor(print: (line: string) => void, bars: ProgressBars | undefined) {
    this.print = print;
    this.bars = bars;
  }

  /**
   * @param print Writes a line when there are no bars.
   * @param mayShowBars Whether to show bars if there is a terminal.
   */
  static async open(print: (line: string) => void, mayShowBars: boolean): Promise<RecoveryScreen> {
    return new RecoveryScreen(print, mayShowBars ? await startBars() : undefined);
  }

  show(event: RecoveryEvent, nowMs: number): void {
    if (event.event === 'progress') {
      if (this.bars !== undefined) this.bars.update(event.node, event.percent, describeProgress(event));
      else if (this.isDue(event, nowMs)) this.print(describeEvent(event));
      return;
    }
    if (event.event === 'back') {
      this.bars?.remove(event.node);
      this.lastShown.delete(event.node);
    }
    if (this.bars !== undefined) this.bars.log(describeEvent(event));
    else this.print(describeEvent(event));
  }

  close(): void {
    this.bars?.stop();
  }

  private isDue({ node, stage }: ProgressEvent, nowMs: number): boolean {
    const last = this.lastShown.get(node);
    if (last?.stage === stage && nowMs - last.atMs < LINE_MS) return false;
    this.lastShown.set(node, { stage, atMs: nowMs });
    return true;
  }
}
