/**
 * Reports the branches that recorded runs have taken. A branch is what Istanbul counts: each side of an `if`, also a
 * missing `else`, of `?:`, `&&`, `||` and `??`, each `case` and each default value.
 */
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import type { Profiler } from 'node:inspector';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type * as V8Coverage from '@bcoe/v8-coverage';
import { parse } from 'acorn';
import { convert, type Options } from 'ast-v8-to-istanbul';

/** Vitest would take the package's ES module, whose imports Node cannot resolve. */
const { mergeScriptCovs } = createRequire(import.meta.url)('@bcoe/v8-coverage') as typeof V8Coverage;

const LAYERS = ['core', 'actors', 'service'];
const LISTED_FILES = 30;

/** What bin/tooling/record-coverage.mjs writes for each file of dist/ that a process has loaded. */
export interface RecordedFile {
  readonly file: string;
  readonly digest: string;
  readonly functions: Profiler.FunctionCoverage[];
}

export interface FileBranches {
  /** The path below src/. */
  readonly file: string;
  readonly total: number;
  /** The source line of each branch that no run has taken. */
  readonly unreached: readonly number[];
  /** Whether some records were ignored, because the file has changed since. */
  readonly hasChanged: boolean;
}

function filesOfLayers(dist: string): readonly string[] {
  return LAYERS.flatMap((layer) =>
    readdirSync(join(dist, layer), { recursive: true, encoding: 'utf8' })
      .filter((name) => name.endsWith('.js'))
      .map((name) => join(layer, name)),
  );
}

/** Merges the records in `folder`. A file of `dist` that no process has loaded counts as unreached. */
export async function measureBranches(
  folder: string,
  dist: string,
  files = filesOfLayers(dist),
): Promise<FileBranches[]> {
  const states = new Map(
    files.map((file) => {
      const code = readFileSync(join(dist, file), 'utf8');
      const functions: Profiler.FunctionCoverage[] = [];
      return [file, { code, digest: createHash('sha1').update(code).digest('hex'), functions, hasChanged: false }];
    }),
  );
  for (const name of readdirSync(folder).filter((each) => each.endsWith('.blocks.json'))) {
    for (const record of JSON.parse(readFileSync(join(folder, name), 'utf8')) as readonly RecordedFile[]) {
      const state = states.get(record.file);
      if (state === undefined) continue;
      const scripts = [state, record].map(({ functions }) => ({ scriptId: '', url: '', functions }));
      if (state.digest === record.digest) state.functions = mergeScriptCovs(scripts)?.functions ?? [];
      else state.hasChanged = true;
    }
  }
  const all: FileBranches[] = [];
  for (const [file, { code, functions, hasChanged }] of states) {
    const path = join(dist, file);
    const converted = await convert({
      code,
      ast: parse(code, { ecmaVersion: 'latest', sourceType: 'module' }),
      sourceMap: JSON.parse(readFileSync(`${path}.map`, 'utf8')) as NonNullable<Options['sourceMap']>,
      coverage: { url: pathToFileURL(path).href, functions },
    });
    const branches = Object.values(converted).flatMap(({ b, branchMap }) =>
      Object.entries(b).flatMap(([id, counts]) => counts.map((count) => ({ count, line: branchMap[id]?.line ?? 0 }))),
    );
    const unreached = branches.filter(({ count }) => count <= 0).map(({ line }) => line);
    all.push({ file: file.replace(/\.js$/, '.ts'), total: branches.length, unreached, hasChanged });
  }
  return all;
}

export function describeBranches(all: readonly FileBranches[]): string {
  const row = (name: string, files: readonly FileBranches[]): string => {
    const total = files.reduce((sum, file) => sum + file.total, 0);
    const missed = files.reduce((sum, file) => sum + file.unreached.length, 0);
    const percent = total === 0 ? 100 : (100 * (total - missed)) / total;
    return `  ${name.padEnd(60)}${percent.toFixed(1).padStart(6)}%${String(missed).padStart(7)} of ${total} unreached`;
  };
  const below = (folder: string): readonly FileBranches[] => all.filter(({ file }) => file.startsWith(`${folder}/`));
  const folders = new Set(all.map(({ file }) => dirname(file).split('/').slice(0, 2).join('/')));
  const worst = all.toSorted((a, b) => b.unreached.length - a.unreached.length).slice(0, LISTED_FILES);
  const changed = all.filter(({ hasChanged }) => hasChanged).length;
  return [
    'Branches that the runs have taken:',
    row('all', all),
    ...[...new Set([...LAYERS, ...folders])].sort().map((folder) => row(`src/${folder}`, below(folder))),
    'Files with the most unreached branches:',
    ...worst.map((each) => row(`src/${each.file}`, [each])),
    ...(changed === 0 ? [] : [`${changed} files have changed since some runs, which do not count for them.`]),
  ].join('\n');
}

/** Lists the lines with unreached branches, one file per line. */
export function describeLines(all: readonly FileBranches[]): string {
  return all
    .filter(({ unreached }) => unreached.length > 0)
    .map(({ file, unreached }) => `src/${file}: ${[...new Set(unreached)].sort((a, b) => a - b).join(' ')}\n`)
    .join('');
}
