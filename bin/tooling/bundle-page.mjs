/**
 * Bundles the script and stylesheet of each web page into bundle/page, so that a page can be one self-contained file.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from './files.mjs';
import { ToolError } from './run.mjs';

const PAGES = ['cluster', 'report'].flatMap((name) => [`src/page/${name}.ts`, `src/page/${name}.css`]);

/** Must run after bundle/ has been rebuilt. */
export async function bundlePage() {
  if (!existsSync(join(ROOT, 'src/page'))) return;
  const esbuild = await import('esbuild');
  try {
    await esbuild.build({
      absWorkingDir: ROOT,
      entryPoints: PAGES,
      outdir: 'bundle/page',
      bundle: true,
      minify: true,
      format: 'iife',
      platform: 'browser',
      target: ['chrome109', 'firefox115', 'safari16.4'],
      tsconfig: 'src/page/tsconfig.json',
      logLevel: 'warning',
    });
  } catch (error) {
    if (error instanceof Error && 'errors' in error) throw new ToolError('src/page cannot be bundled.');
    throw error;
  }
}
