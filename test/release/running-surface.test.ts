/** Tests that this build keeps the programmatic interface of an earlier release's running nodes and commands. */
import { describe, expect, test } from 'vitest';
import type { ClusterShape } from '../support/process-cluster.js';
import { NEEDS_RELEASES, type Release, SUPPORTED_RELEASES } from './releases.js';
import { withRelease, type Program } from './release-scenario.js';
import { surfaceOf } from './surface.js';

const SHAPES: readonly ClusterShape[] = [
  { mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } },
  { mode: 'raft', nodes: 3 },
];

async function surfaceFrom(release: Release, shape: ClusterShape, program: Program): Promise<ReadonlySet<string>> {
  let surface: ReadonlySet<string> = new Set();
  await withRelease(release, shape, async (scenario) => {
    for (const id of scenario.founders) scenario.choose(id, program);
    scenario.commandsOf = program;
    // The last release has no memory limit by default, and then reports a capacity of null.
    await scenario.startAll(program === 'this build' ? { 'max-memory': 'off' } : {});
    await scenario.untilReady(...scenario.founders);
    surface = await surfaceOf(scenario);
  });
  return surface;
}

describe.each(SUPPORTED_RELEASES)('from $release', NEEDS_RELEASES, (old) => {
  test.each(SHAPES)('$mode mode: all exit codes, --json fields, HTTP routes and metrics still exist', async (shape) => {
    const before = await surfaceFrom(old, shape, 'old release');
    const now = await surfaceFrom(old, shape, 'this build');
    expect([...before].filter((line) => !now.has(line))).toEqual([]);
  });
});
