/**
 * `npm run generate` writes every generated file. `--check` writes nothing, and fails if one of them is out of date.
 * The order matters: the gRPC code is compiled, and the commands are read from the compiled output.
 */
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { renderChartFiles } from './generate/chart.mjs';
import { renderChartSettings } from './generate/chart-settings.mjs';
import { generateDescriptors } from './generate/descriptors.mjs';
import { renderExamplePlan } from './generate/example-plan.mjs';
import { GENERATED_FOLDER, generateGrpc } from './generate/grpc.mjs';
import { renderInvariants } from './generate/invariants.mjs';
import { loadManifest, renderManifest } from './generate/manifest.mjs';
import { renderPages } from './generate/readme.mjs';
import { requireSupportedNode } from './node-version.mjs';
import { ensureBuild } from './tooling/build.mjs';
import { ensureDependencies } from './tooling/dependencies.mjs';
import { ROOT, filesUnder } from './tooling/files.mjs';
import { ToolError, runMain, say } from './tooling/run.mjs';

/**
 * Updates the files on disk to match `wanted`. With `check`, it only reports differences.
 * @returns {string[]} The paths that differed.
 */
function reconcile(wanted, onDisk, check) {
  const stale = [];
  for (const [path, content] of wanted) {
    const absolute = join(ROOT, path);
    if (existsSync(absolute) && readFileSync(absolute, 'utf8') === content) continue;
    stale.push(path);
    if (check) continue;
    mkdirSync(dirname(absolute), { recursive: true });
    writeFileSync(absolute, content);
  }
  for (const path of onDisk) {
    if (wanted.has(path)) continue;
    stale.push(path);
    if (!check) rmSync(join(ROOT, path));
  }
  return stale;
}

const compiled = (path) => import(pathToFileURL(join(ROOT, 'dist', path)).href);

async function generate(args) {
  const check = args.includes('--check');
  requireSupportedNode();
  await ensureDependencies();
  const code = new Map([...(await generateGrpc()), ...(await generateDescriptors())]);
  const stale = reconcile(code, filesUnder(GENERATED_FOLDER), check);
  await ensureBuild();
  const manifest = await loadManifest();
  const { ERRORS, EXIT_CODES } = await compiled('base/errors.js');
  const { METRICS } = await compiled('base/metrics.js');
  const redisCommands = async () => ({
    present: (await compiled('redis/commands/command-table.js')).COMMANDS,
    absent: (await compiled('redis/spec/unsupported-commands.js')).UNSUPPORTED_COMMANDS,
  });
  const pages = await renderPages({
    manifest,
    errors: ERRORS,
    exitCodes: EXIT_CODES,
    metrics: METRICS,
    redisCommands,
    examplePlan: () => renderExamplePlan(compiled),
  });
  stale.push(...reconcile(renderInvariants(), [], check));
  // Helm reads these when it renders the manifest.
  stale.push(...reconcile(await renderChartSettings(compiled), [], check));
  stale.push(...reconcile(new Map([...renderManifest(manifest), ...pages, ...renderChartFiles()]), [], check));
  if (stale.length === 0) return;
  if (!check) {
    for (const path of stale) say(`wrote ${path}`);
    return;
  }
  throw new ToolError(
    `These generated files are out of date:\n${stale.map((path) => `  ${path}\n`).join('')}` +
      'Run `npm run generate` and commit the result.',
  );
}

await runMain(generate);
