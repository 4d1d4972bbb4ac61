/** Orders test files longest first, so that all workers finish at about the same time. */
import { relative } from 'node:path';
import { BaseSequencer, type TestSpecification } from 'vitest/node';

/** From the top of the project; files and folders that take longer than ten seconds, the longest first. */
const LONG = [
  'test/release/rolling-upgrade.test.ts',
  'test/release/package.test.ts',
  'test/release/executable.test.ts',
  'test/release/data-folders.test.ts',
  'test/release/replaced-package.test.ts',
  'test/simulator/many-seeds.test.ts',
  'test/kv-conformance/ecc.test.ts',
  'test/simulator/ecc/ecc-simulator.test.ts',
  'test/process/default-layout.test.ts',
  'test/process/ecc-survival.test.ts',
  'test/process/ecc-losses.test.ts',
  'test/process/ecc-recovery.test.ts',
  'test/process/bench.test.ts',
  'test/nemesis/',
  'test/process/',
  'test/kv-conformance/',
  'test/redis-clients/',
  'test/simulator/simulator.test.ts',
  'test/cli/kv-commands.test.ts',
  'test/redis/collections/backlog.test.ts',
  'test/docs/code-blocks.test.ts',
];

export class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    // By what is known of earlier runs, or else by size.
    const sorted = await super.sort(files);
    return sorted.sort((a, b) => this.rank(a) - this.rank(b));
  }

  private rank({ moduleId }: TestSpecification): number {
    const path = relative(this.ctx.config.root, moduleId);
    const rank = LONG.findIndex((prefix) => path.startsWith(prefix));
    return rank === -1 ? LONG.length : rank;
  }
}
