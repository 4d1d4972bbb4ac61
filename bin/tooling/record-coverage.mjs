/**
 * Records V8's block coverage of dist/ for `npm run simulate -- --coverage DIR`. It is preloaded, because V8 counts only
 * in code that it compiles afterwards. Each process writes one file, which test/simulator/reach/branches.ts reads.
 */
import { createHash, randomUUID } from 'node:crypto';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { Session } from 'node:inspector';
import { constants } from 'node:os';
import { join, relative } from 'node:path';
import { pathToFileURL } from 'node:url';
import { parseArgs } from 'node:util';
import { filesUnder, ROOT } from './files.mjs';

const DIST = join(ROOT, 'dist');

function record(folder) {
  mkdirSync(folder, { recursive: true });
  const output = join(folder, `${randomUUID()}.blocks.json`);
  // The digests are taken now, because dist/ may be rebuilt during a long run.
  const compiled = new Map(
    filesUnder('dist', (path) => path.endsWith('.js'))
      .map((path) => join(ROOT, path))
      .map((path) => [
        pathToFileURL(path).href,
        { file: relative(DIST, path), digest: createHash('sha1').update(readFileSync(path)).digest('hex') },
      ]),
  );
  const session = new Session();
  session.connect();
  session.post('Profiler.enable');
  session.post('Profiler.startPreciseCoverage', { callCount: true, detailed: true });
  process.on('exit', () =>
    session.post('Profiler.takePreciseCoverage', (error, { result }) => {
      if (error) throw error;
      const scripts = result.flatMap(({ url, functions }) =>
        compiled.has(url) ? { ...compiled.get(url), functions } : [],
      );
      writeFileSync(output, JSON.stringify(scripts));
    }),
  );
  // A run that is stopped keeps its coverage. The signal is handled once the current seed has ended.
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(128 + constants.signals[signal]));
}

const { coverage } = parseArgs({ options: { coverage: { type: 'string' } }, strict: false }).values;
if (typeof coverage === 'string') record(coverage);
