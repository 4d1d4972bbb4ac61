/**
 * Bundles the script and stylesheet of each web page into bundle/page, so that a page can be one self-contained file.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from './files.mjs';
import { ToolError } from './run.mjs';

const PAGES = ['cluster', 'report'].flatMap((name) => [`src/web/${name}.ts`, `src/web/${name}.css`]);

/** Returns the input files. It must run after bundle/ has been rebuilt. */
export async function bundlePage() {
  if (!existsSync(join(ROOT, 'src/web'))) return [];
  const esbuild = await import('esbuild');
  try {
    const { metafile } = await esbuild.build({
      metafile: true,
      absWorkingDir: ROOT,
      entryPoints: PAGES,
      outdir: 'bundle/page',
      bundle: true,
      minify: true,
      format: 'iife',
      platform: 'browser',
      target: ['chrome109', 'firefox115', 'safari16.4'],
      tsconfig: 'src/web/tsconfig.json',
      logLevel: 'warning',
    });
    return Object.keys(metafile.inputs);
  } catch (error) {
    if (error instanceof Error && 'errors' in error) throw new ToolError('src/web cannot be bundled.');
    throw error;
  }
}
