import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { transform } from 'esbuild';
import { describe, expect, onTestFinished, test } from 'vitest';
import { COMPILER } from '../../../bin/tooling/build.mjs';
import { ROOT } from '../../../bin/tooling/files.mjs';
import { runCaptured } from '../../../bin/tooling/run.mjs';
import { SCENARIOS } from '../directed/scenarios.js';
import { ECC_MUTATIONS } from './ecc-mutations.mjs';
import { MUTATIONS } from './mutations.mjs';
import { editsOf, sourceWithBug } from './planting.mjs';

const ALL = [...MUTATIONS, ...ECC_MUTATIONS];
/** A compiler error about an unknown name. An indented line follows if only some members of a union lack it. */
const UNKNOWN_NAME = /^.* error TS(?:2304|2339|2551|2552): .*$(?!\n )/gm;

describe('the injected bugs', () => {
  test.each(ALL)('$name applies to the current sources', async (mutation) => {
    for (const edit of editsOf(mutation)) {
      const source = sourceWithBug(mutation.name, edit);
      expect(source).toContain(edit.put);
      await expect(transform(source, { loader: 'ts' })).resolves.toMatchObject({ warnings: [] });
    }
  });

  // After a rename, a bug that uses the old name would throw, and so count as detected.
  test('they use only names that exist', async () => {
    const copy = mkdtempSync(join(tmpdir(), 'dcache-mutants-'));
    onTestFinished(() => rmSync(copy, { recursive: true }));
    for (const name of ['src', 'package.json', 'tsconfig.json'])
      cpSync(join(ROOT, name), join(copy, name), { recursive: true });
    symlinkSync(join(ROOT, 'node_modules'), join(copy, 'node_modules'));
    const plant = ({ file, find, put }: ReturnType<typeof editsOf>[number]): void => {
      const source = readFileSync(join(copy, file), 'utf8');
      writeFileSync(
        join(copy, file),
        source.replace(find, () => put),
      );
    };
    // The bugs share one compilation, so a few whose text another has replaced are left out.
    for (const edits of ALL.map(editsOf))
      if (edits.every(({ file, find }) => readFileSync(join(copy, file), 'utf8').includes(find))) edits.forEach(plant);
    writeFileSync(join(copy, 'src/control.ts'), 'export const control = noSuchName;');

    const args = [join(ROOT, 'node_modules', COMPILER), '--noEmit', '--pretty', 'false'];
    const { output } = await runCaptured([process.execPath, ...args], { cwd: copy });
    expect(output.match(UNKNOWN_NAME)).toEqual([expect.stringContaining("Cannot find name 'noSuchName'")]);
  });

  test('the scenarios that they name exist', () => {
    expect(ALL.filter(({ scenario }) => scenario !== undefined && !SCENARIOS.has(scenario))).toEqual([]);
  });

  test('each has a unique name', () => {
    const names = ALL.map(({ name }) => name);
    expect(new Set(names).size).toBe(names.length);
  });

  test('one whose source text is missing is reported, with the file', () => {
    const edit = { file: 'src/base/assert.ts', find: 'no such text', put: '' };
    expect(() => sourceWithBug('a-bug', edit)).toThrow(
      'a-bug does not apply: its text occurs 0 times in src/base/assert.ts.',
    );
  });
});
