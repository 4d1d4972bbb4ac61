/**
 * Worker threads cannot load TypeScript on Node 20, so tests that start threads pass them the compiled file. The test's
 * own thread runs the source as usual. `npm test` builds first.
 */
import { existsSync } from 'node:fs';

/** @param path below dist/, for example `threads/codec-pool/worker.js`. */
export function builtFile(path: string): URL {
  const url = new URL(`../dist/${path}`, import.meta.url);
  if (!existsSync(url)) throw new Error(`dist/${path} is not built; run npm run build`);
  return url;
}
