/**
 * `npm run package` builds dcache as a single executable that needs no Node, with a systemd unit. The output goes into
 * package/ and into a tarball next to it.
 *
 *     npm run package                      for this machine
 *     npm run package -- --arch arm64      for another one; its Node and prebuilt native parts come from the npm registry
 */
import {
  chmodSync,
  copyFileSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { packProgram } from './executable/pack-program.mjs';
import { borrowPackages } from './executable/borrowed-packages.mjs';
import { prepare } from './prepare.mjs';
import { ROOT } from './tooling/files.mjs';
import { NOTICES_FILE, noticeOfFile, renderNotices } from './tooling/notices.mjs';
import { ToolError, runCaptured, runMain, say } from './tooling/run.mjs';

const ARCHS = ['x64', 'arm64'];
const OLDEST_MAINTAINED_NODE = 22;
/** The marker by which Node detects an injected resource. */
const FUSE = 'NODE_SEA_FUSE_fce680ab2cc467b6e072b8b5df1996b2';
/** The files that are packaged beside the executable, with their sources. */
const BESIDE = {
  'README.md': 'deploy/executable.md',
  'dcache.service': 'deploy/dcache.service',
  LICENSE: 'LICENSE',
  'CHANGELOG.md': 'CHANGELOG.md',
  docs: 'docs',
  deploy: 'deploy',
  proto: 'proto',
};
/** Runs in a separate process, because the tool prints a useless warning for each string that it does not find. */
const POSTJECT = join(ROOT, 'node_modules/postject/dist/cli.js');

async function run(...command) {
  const { exitCode, output } = await runCaptured(command);
  if (exitCode !== 0) throw new ToolError(`${command.join(' ')}\n${output.trim()}`);
}

/** @param {string} node The path of the Node binary that becomes the executable. */
function noticeOfNode(node) {
  const paths = ['LICENSE', 'share/doc/nodejs/LICENSE', 'share/doc/nodejs/copyright', 'share/licenses/nodejs/LICENSE'];
  const path = paths.map((name) => join(node, '../..', name)).find((candidate) => existsSync(candidate));
  if (path === undefined)
    throw new ToolError(`${node} was installed without its licence. Run this with an official build of Node.`);
  return noticeOfFile(`Node.js ${process.versions.node}`, 'MIT', path);
}

await runMain(async (args) => {
  const { values } = parseArgs({ args, options: { arch: { type: 'string', default: process.arch } } });
  const { arch } = values;
  if (process.platform !== 'linux') throw new ToolError('`npm run package` makes executables for Linux, on Linux.', 2);
  if (!ARCHS.includes(arch)) throw new ToolError(`--arch is ${ARCHS.join(' or ')}, not "${arch}".`, 2);
  await prepare();
  const { version } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'));
  const work = mkdtempSync(join(tmpdir(), 'dcache-package-'));
  try {
    const { node, folders, notes } = await borrowPackages(arch, work);
    const { program, release, notices } = packProgram(arch, folders, version);
    const allNotices =
      readFileSync(join(ROOT, 'bundle', NOTICES_FILE), 'utf8') + renderNotices([...notices, noticeOfNode(node)]);
    writeFileSync(join(work, 'program'), program);
    writeFileSync(join(work, 'release'), release);
    const blob = join(work, 'blob');
    const config = {
      main: join(ROOT, 'bin/executable/boot.cjs'),
      output: blob,
      disableExperimentalSEAWarning: true,
      assets: { program: join(work, 'program'), release: join(work, 'release') },
    };
    writeFileSync(join(work, 'config.json'), JSON.stringify(config));
    await run(process.execPath, '--experimental-sea-config', join(work, 'config.json'));

    const name = `dcache-${version}-linux-${arch}`;
    const folder = join(ROOT, 'package', name);
    rmSync(folder, { recursive: true, force: true });
    mkdirSync(folder, { recursive: true });
    const executable = join(folder, 'dcache');
    copyFileSync(node, executable);
    chmodSync(executable, 0o755);
    await run(process.execPath, POSTJECT, executable, 'NODE_SEA_BLOB', blob, '--sentinel-fuse', FUSE);
    for (const [name, path] of Object.entries(BESIDE))
      cpSync(join(ROOT, path), join(folder, name), { recursive: true });
    writeFileSync(join(folder, NOTICES_FILE), allNotices);
    await run('tar', '-C', join(ROOT, 'package'), '-czf', `${folder}.tar.gz`, name);
    const megabytes = (path) => `${Math.round(statSync(path).size / 1e6)} MB`;
    for (const note of notes) say(note);
    if (Number(process.versions.node.split('.')[0]) < OLDEST_MAINTAINED_NODE) {
      say(
        `Warning: the executable contains Node ${process.versions.node}, which gets no more security fixes. For production, run this with Node ${OLDEST_MAINTAINED_NODE} or later.`,
      );
    }
    say(
      `package/${name}/dcache (${megabytes(executable)}), and all of it as package/${name}.tar.gz (${megabytes(`${folder}.tar.gz`)}).`,
    );
  } finally {
    rmSync(work, { recursive: true, force: true });
  }
});
