/**
 * `npm run package:client` builds the package dcache-client, which is the client library without the server, and packs it
 * into package/, or into the directory that is given. It has no dependencies: all that it needs is bundled.
 */
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { prepare } from './prepare.mjs';
import { inAscii, NEVER_LOADED, ownAddresses, withConstants } from './tooling/bundle-dcache.mjs';
import { KEYV_SHARES_INDEX, withoutRequire, writeRequireEntries } from './tooling/bundle-library.mjs';
import { ROOT } from './tooling/files.mjs';
import { NOTICES_FILE, noticeOfFile, noticesOfInputs, renderNotices } from './tooling/notices.mjs';
import { ToolError, runCaptured, runMain, say } from './tooling/run.mjs';

const SOURCES = join(ROOT, 'deploy/client');
const ENTRIES = { index: 'dist/client/index', keyv: 'dist/keyv' };

/** Writes the code in one format, and returns the bundled files. */
async function writeCode(folder, format) {
  const esbuild = await import('esbuild');
  const { outputFiles, metafile } = await esbuild.build({
    absWorkingDir: ROOT,
    entryPoints: Object.entries(ENTRIES).map(([out, path]) => ({ in: `${path}.js`, out })),
    outdir: folder,
    bundle: true,
    write: false,
    metafile: true,
    format,
    platform: 'node',
    target: 'node20',
    logLevel: 'warning',
    external: format === 'cjs' ? NEVER_LOADED : [],
    plugins: [KEYV_SHARES_INDEX, ownAddresses, ...(format === 'esm' ? [withoutRequire] : [])],
  });
  for (const { path, text } of outputFiles) {
    // Names stay, for stack traces.
    const { code } = await esbuild.transform(withConstants(text), { minifyWhitespace: true, lineLimit: 200 });
    writeFileSync(path, inAscii(code));
  }
  return Object.keys(metafile.inputs);
}

/** Returns the declarations of each entry point, which need no other package. */
async function declarations() {
  const { generateDtsBundle } = await import('dts-bundle-generator');
  const entry = {
    filePath: join(ROOT, `${ENTRIES.index}.d.ts`),
    output: { noBanner: true, exportReferencedTypes: false },
  };
  const [index] = generateDtsBundle([entry], { preferredConfigPath: join(ROOT, 'tsconfig.json') });
  const keyv = readFileSync(join(ROOT, `${ENTRIES.keyv}.d.ts`), 'utf8').replace('./client/index.js', './index.js');
  return { index, keyv };
}

await runMain(async ([destination = join(ROOT, 'package')]) => {
  await prepare();
  const folder = mkdtempSync(join(tmpdir(), 'dcache-client-'));
  try {
    const { version, engines, license } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'));
    const manifest = { ...JSON.parse(readFileSync(join(SOURCES, 'package.json'), 'utf8')), version, engines, license };
    writeFileSync(join(folder, 'package.json'), `${JSON.stringify(manifest, undefined, 2)}\n`);
    cpSync(join(SOURCES, 'README.md'), join(folder, 'README.md'));
    cpSync(join(ROOT, 'LICENSE'), join(folder, 'LICENSE'));
    const types = await declarations();
    const inputs = [];
    for (const [format, type] of Object.entries({ esm: 'module', cjs: 'commonjs' })) {
      mkdirSync(join(folder, format));
      writeFileSync(join(folder, format, 'package.json'), `{ "type": "${type}" }\n`);
      for (const [name, text] of Object.entries(types)) writeFileSync(join(folder, format, `${name}.d.ts`), text);
      inputs.push(...(await writeCode(join(folder, format), format)));
    }
    writeRequireEntries(join(folder, 'cjs'));
    const head = 'dcache-client includes the following software.\n\n';
    // @bufbuild/protobuf ships without the terms of its licences.
    const terms = noticeOfFile('BSD 3-Clause License', 'BSD-3-Clause', join(SOURCES, 'bsd-3-clause.txt'));
    writeFileSync(join(folder, NOTICES_FILE), head + renderNotices([...noticesOfInputs(inputs), terms]));
    mkdirSync(destination, { recursive: true });
    const { exitCode, output } = await runCaptured(['npm', 'pack', folder, '--pack-destination', resolve(destination)]);
    if (exitCode !== 0) throw new ToolError(output.trim());
    say(join(resolve(destination), `${manifest.name}-${version}.tgz`));
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
});
