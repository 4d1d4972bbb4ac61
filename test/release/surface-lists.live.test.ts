/** Tests that this build keeps every public name that the files of the last release declare. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { beforeAll, describe, expect, test } from 'vitest';
import { prepareRelease } from '../../bin/tooling/releases.mjs';
import { BUF, missing, NAME_KINDS, recordedNames } from './public-names.js';
import { NEEDS_RELEASES, SUPPORTED_RELEASES } from './releases.js';

const ROOT = join(import.meta.dirname, '../..');

describe.each(SUPPORTED_RELEASES)('from $release', NEEDS_RELEASES, (old) => {
  const { folder } = old;
  beforeAll(() => prepareRelease(old));

  test.each(NAME_KINDS)('every $kind name is in this build and in the cumulative list', async ({ kind, namesIn }) => {
    const names = [...(await namesIn(folder))];
    if (kind === 'declaration') expect(names).toContain('DcacheClient.get');
    expect(missing(names, await namesIn(ROOT))).toEqual([]);
    expect(missing(names, recordedNames(kind))).toEqual([]);
  });

  test('gRPC methods, messages and fields', () => {
    const config = JSON.stringify({ version: 'v2', breaking: { use: ['FILE'] } });
    const args = [BUF, 'breaking', '.', '--against', join(folder, 'proto'), '--config', config];
    const { stdout, stderr } = spawnSync(process.execPath, args, { cwd: join(ROOT, 'proto'), encoding: 'utf8' });
    expect(stdout + stderr).toBe('');
  });
});
