/** Applies a mutation from the lists in this directory to a source file, and builds a program with such files. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from '../../../bin/tooling/files.mjs';
import { ToolError } from '../../../bin/tooling/run.mjs';

/**
 * @param {import('./mutations.mjs').Mutation} mutation
 * @returns {readonly import('./mutations.mjs').Edit[]}
 */
export const editsOf = (mutation) => ('edits' in mutation ? mutation.edits : [mutation]);

/**
 * @param {string} name of the mutation
 * @param {import('./mutations.mjs').Edit} edit
 * @param {string} source of the edit's file, which may have earlier edits
 * @returns {string} the source of the edit's file with the bug in it
 * @throws {ToolError} unless the text to replace occurs exactly once
 */
export function sourceWithBug(name, { file, find, put }, source = readFileSync(join(ROOT, file), 'utf8')) {
  const times = source.split(find).length - 1;
  if (times !== 1) throw new ToolError(`${name} does not apply: its text occurs ${times} times in ${file}.`);
  return source.replace(find, () => put);
}

/**
 * Bundles a program together with src/, so that modules can be replaced.
 * @param {string} entry
 * @param {ReadonlyMap<string, string>} replaced sources by their absolute path
 * @param {string} outfile
 * @returns {Promise<ReadonlySet<string>>} the paths in `replaced` that the program uses
 */
export async function bundleWith(entry, replaced, outfile) {
  const esbuild = await import('esbuild');
  const used = new Set();
  const plugin = {
    name: 'planted-bug',
    setup(build) {
      build.onLoad({ filter: /\.ts$/ }, ({ path }) => {
        const contents = replaced.get(path);
        if (contents === undefined) return undefined;
        used.add(path);
        return { contents, loader: 'ts' };
      });
    },
  };
  await esbuild.build({
    absWorkingDir: ROOT,
    entryPoints: [entry],
    outfile,
    bundle: true,
    format: 'esm',
    platform: 'node',
    target: 'node20',
    packages: 'external',
    logLevel: 'warning',
    plugins: [plugin],
  });
  return used;
}
