import { Flags } from '@oclif/core';
import type { DemoEvents, DemoMemory, DemoResult } from '../../bench/demo/demo.js';
import { BaseCommand } from '../base-command.js';
import { inRange } from '../flags/bench-flags.js';
import type { Progress } from '../../base/progress-bar.js';
import { progressFactory } from '../output/progress.js';
import { formatBytes } from '../../base/amounts.js';

const MAX_VALUES = 10_000_000;
/** The width of the longer of the two bars that compare memory use. */
const BAR_WIDTH = 48;

export default class Demo extends BaseCommand {
  static override summary = 'Watch a temporary cluster lose two of five nodes without losing data, in about a minute';
  static override description =
    'Starts five nodes on free local ports, loads values, kills two nodes, reads and verifies every value, ' +
    'writes more, restarts the two nodes, waits for their resync, and verifies again. All nodes are stopped ' +
    'and removed at the end, also on Ctrl-C. An existing cluster is not affected.';
  static override examples = ['<%= config.bin %> demo', '<%= config.bin %> demo --values 10000'];
  static override flags = {
    values: Flags.integer({ description: 'number of values to load', env: 'DCACHE_VALUES', default: 100_000 }),
  };

  async run(): Promise<DemoResult> {
    const { flags } = await this.parse(Demo);
    const values = inRange('values', flags.values, 1, MAX_VALUES);
    // The import is lazy, so that other commands start faster.
    const { runDemo } = await import('../../bench/demo/demo.js');
    const { untilStopped } = await import('../../bench/run/stop-signals.js');
    const printer = new DemoPrinter((line) => this.printNotice(line), await progressFactory(!this.jsonEnabled()));
    try {
      return await untilStopped((signal) => runDemo(values, printer, signal)).then((result) => {
        printer.onFact('The nodes are stopped and their data removed. To start your own cluster: dcache cluster start');
        return result;
      });
    } finally {
      printer.stop();
    }
  }
}

/** Prints the chapters as numbered lines, each with a progress bar while it runs. */
class DemoPrinter implements DemoEvents {
  private readonly print: (line: string) => void;
  private readonly start: (total: number) => Progress;
  private stage = 0;
  private bar: Progress | undefined;

  constructor(print: (line: string) => void, start: (total: number) => Progress) {
    this.print = print;
    this.start = start;
  }

  readonly onChapter = (title: string): void => {
    this.stop();
    this.print(`${this.stage === 0 ? '' : '\n'}${++this.stage}. ${title}`);
  };

  readonly onProgress = (done: number, total: number, note: string): void => {
    this.bar ??= this.start(total);
    this.bar.update(done, note);
  };

  readonly onFact = (fact: string): void => {
    this.stop();
    this.print(`   ${fact}`);
  };

  readonly onLoaded = ({ heldBytes, replicatedBytes, copies, payloadBytes }: DemoMemory): void => {
    const longest = Math.max(heldBytes, replicatedBytes);
    const line = (name: string, bytes: number): string =>
      `${name.padEnd(18)} ${'█'.repeat(Math.max(1, Math.round((bytes / longest) * BAR_WIDTH))).padEnd(BAR_WIDTH)} ${formatBytes(bytes)}`;
    this.onFact(
      `Keys and values total ${formatBytes(payloadBytes)}. Memory needed to tolerate the loss of any two nodes:`,
    );
    this.onFact(line('dcache, in total', heldBytes));
    this.onFact(line(`${copies} full copies`, replicatedBytes));
  };

  stop(): void {
    this.bar?.stop();
    this.bar = undefined;
  }
}
