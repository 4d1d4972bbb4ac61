/**
 * Tests that this build opens the large data directories that are kept beside the released packages, outside this
 * repository. They come with their expected contents, and with the programs that read and check those.
 */
import { execFile, spawnSync } from 'node:child_process';
import { existsSync, renameSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { beforeEach, describe, expect, test } from 'vitest';
import { takeDefaultPorts, useDefaultLayout } from '../process/default-ports.js';
import { needs } from '../support/requirements.js';
import { dump, entriesOf, type Entry } from './contents.js';
import { ECC_OF_THREE, RAFT_OF_THREE, type ReleaseScenario, withThisBuild } from './release-scenario.js';
import { isAtLeast, type Release, RELEASES } from './releases.js';

const FOLDER = resolve(import.meta.dirname, '../..', process.env.DCACHE_RELEASES || '../shared/releases');
const HAS_TOOLS = ['xz', 'redis-cli'].every((tool) => spawnSync(tool, ['--version']).status === 0);
const NEEDS_TOOLS = needs('xz and redis-cli', HAS_TOOLS);

async function outputOf(command: string, ...args: string[]): Promise<string> {
  return (await promisify(execFile)(command, args, { cwd: FOLDER, maxBuffer: Infinity })).stdout;
}

/** The files of the first release have no commit in their names. */
const suffixOf = ({ release, commit }: Release): string => (release === '0.1.0' ? '' : `-${commit.slice(0, 7)}`);

/** The expected contents of releases before 0.3.0 are dumps. Those of 0.2.0 omit the TTLs. */
async function expectDump(scenario: ReleaseScenario, file: string): Promise<void> {
  const expected = entriesOf(await outputOf('xz', '-dc', file));
  const { entries } = await dump(scenario);
  const timeless = ({ ttlMs: _ttl, endsAtMs: _end, dumpedMs: _at, ...entry }: Entry = {}): Entry => entry;
  expect(entries.size).toBe(expected.size);
  for (const [key, entry] of expected) {
    expect(timeless(entries.get(key))).toEqual(timeless(entry));
    if (entry.ttlMs !== undefined) expect(entries.get(key)?.ttlMs).toBeLessThanOrEqual(entry.ttlMs);
  }
}

async function expectContents(scenario: ReleaseScenario, old: Release): Promise<void> {
  const [, port = ''] = scenario.planOf('n1').redis.split(':');
  const expected = await outputOf('xz', '-dc', `contents${suffixOf(old)}.jsonl.xz`);
  expect((await outputOf(process.execPath, 'contents.mjs', port)).split('\n')).toEqual(expected.split('\n'));
  if (isAtLeast(old, '0.7.0')) await outputOf(process.execPath, 'documents.mjs', port);
}

beforeEach(takeDefaultPorts);

describe.each(RELEASES)('of $release', (old) => {
  // Earlier releases write no values to disk in ecc mode.
  describe.each(isAtLeast(old, '0.3.0') ? [RAFT_OF_THREE, ECC_OF_THREE] : [RAFT_OF_THREE])('in $mode mode', (shape) => {
    for (const end of ['stop', 'kill']) {
      const archive = `${shape.mode}${suffixOf(old)}-${end}.tar.xz`;
      const hasArchive = existsSync(join(FOLDER, archive));
      const requirement = { ...NEEDS_TOOLS, ...needs('the large data directories in DCACHE_RELEASES', hasArchive) };

      test(`three nodes keep every key after a ${end}`, requirement, () =>
        withThisBuild(shape, async (scenario) => {
          const { folder, founders } = scenario;
          await outputOf('tar', '-xmf', archive, '--no-same-owner', '-C', folder);
          for (const id of founders) renameSync(join(folder, shape.mode, id), join(folder, `data-${id}`));
          useDefaultLayout(scenario, shape.nodes);
          await scenario.startAllUpgraded(shape.mode === 'ecc' && end === 'kill' ? { persist: 'always' } : {});
          if (isAtLeast(old, '0.3.0')) await expectContents(scenario, old);
          else await expectDump(scenario, `expected${suffixOf(old)}-${end}.jsonl.xz`);
        }),
      );
    }
  });
});
