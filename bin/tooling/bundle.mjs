/**
 * Bundles a developer program written in TypeScript under test/ (a benchmark or the simulator) into one file that Node
 * can run. Packages stay external, and so does src/: the program imports the compiled dist/, so that it runs exactly
 * the code that ships, including worker threads.
 */
import { existsSync } from 'node:fs';
import { dirname, join, relative, resolve, sep } from 'node:path';
import { ROOT } from './files.mjs';
import { ToolError } from './run.mjs';

/** Rewrites imports of src/x.js to imports of dist/x.js, relative to the directory of `output`. */
const compiledSources = (output) => ({
  name: 'compiled-sources',
  setup(build) {
    build.onResolve({ filter: /^\.\.?\// }, ({ path, resolveDir }) => {
      const target = resolve(resolveDir, path);
      const fromSrc = relative(join(ROOT, 'src'), target);
      if (fromSrc.startsWith('..')) return undefined;
      const specifier = relative(dirname(output), join(ROOT, 'dist', fromSrc))
        .split(sep)
        .join('/');
      // Without a leading dot, a file beside the bundle would be resolved as a package.
      return { path: specifier.startsWith('.') ? specifier : `./${specifier}`, external: true };
    });
  },
});

/**
 * Bundles `entry` into `output`, both relative to the project root. It takes a few milliseconds, so it always runs.
 * @returns {Promise<string>} The absolute path of the bundle.
 */
export async function bundle(entry, output) {
  const absolute = join(ROOT, output);
  if (!existsSync(join(ROOT, entry))) throw new ToolError(`There is no ${entry}.`);
  const esbuild = await import('esbuild');
  try {
    await esbuild.build({
      absWorkingDir: ROOT,
      entryPoints: [entry],
      outfile: absolute,
      bundle: true,
      format: 'esm',
      platform: 'node',
      target: 'node20',
      packages: 'external',
      sourcemap: 'inline',
      logLevel: 'warning',
      plugins: [compiledSources(absolute)],
    });
  } catch (error) {
    if (error instanceof Error && 'errors' in error) throw new ToolError(`${entry} cannot be bundled.`);
    throw error;
  }
  return absolute;
}
