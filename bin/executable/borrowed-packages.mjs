/**
 * Obtains the replacements for the installed packages that another CPU architecture needs: its Node binary and prebuilt
 * native packages from the registry, and one addon compiled for it.
 */
import { cpSync, existsSync, mkdirSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { ROOT } from '../tooling/files.mjs';
import { ToolError, runCaptured } from '../tooling/run.mjs';
import { runtimePackages } from './runtime-packages.mjs';

const ADDON = 'node_modules/@ronomon/reed-solomon';
const COMPILERS = { arm64: 'aarch64-linux-gnu-gcc', x64: 'x86_64-linux-gnu-gcc' };

/**
 * @returns {Promise<{node: string, folders: Map<string, string>, notes: string[]}>} `folders` is keyed by each
 * package's path from the project root.
 */
export async function borrowPackages(arch, work) {
  if (arch === process.arch) {
    if (process.config.variables.node_shared)
      throw new ToolError(
        'This Node needs a shared libnode, so it cannot be embedded. Use a build from nodejs.org.',
        2,
      );
    return { node: process.execPath, folders: new Map(), notes: notesOn(arch, join(ROOT, ADDON)) };
  }
  const here = new Set(runtimePackages(process.arch).map(({ path }) => path));
  const others = runtimePackages(arch).filter(({ path }) => !here.has(path));
  const node = `node-linux-${arch}`;
  const wanted = [`${node}@${process.versions.node}`, ...others.map(({ name, version }) => `${name}@${version}`)];
  const target = ['--os=linux', `--cpu=${arch}`, '--libc=glibc', '--force', '--ignore-scripts'];
  const quiet = ['--no-save', '--no-package-lock', '--no-audit', '--no-fund', '--loglevel=error'];
  const { exitCode, output } = await runCaptured(['npm', 'install', '--prefix', work, ...target, ...quiet, ...wanted]);
  if (exitCode !== 0) throw new ToolError(`The registry does not give what ${arch} needs:\n${output.trim()}`);
  const folders = new Map(others.map(({ path, name }) => [path, join(work, 'node_modules', name)]));
  const addon = join(work, 'addon');
  cpSync(join(ROOT, ADDON), addon, { recursive: true });
  await compileAddon(arch, addon);
  folders.set(ADDON, addon);
  return { node: join(work, 'node_modules', node, 'bin/node'), folders, notes: notesOn(arch, addon) };
}

/** The addon is one C file that uses Node-API, which is the same in all Node releases. */
async function compileAddon(arch, folder) {
  const binary = join(folder, 'binding.node');
  rmSync(binary, { force: true });
  const headers = join(dirname(dirname(process.execPath)), 'include/node');
  if (!existsSync(join(headers, 'node_api.h'))) return;
  mkdirSync(folder, { recursive: true });
  const options = ['-shared', '-fPIC', '-O3', '-I', headers, join(folder, 'binding.c'), '-o', binary];
  await runCaptured([COMPILERS[arch], ...options]).catch(() => undefined);
}

function notesOn(arch, addon) {
  if (existsSync(join(addon, 'binding.node'))) return [];
  const why = 'nobody offers it prebuilt, and there is no compiler for it here';
  return [
    `@ronomon/reed-solomon is not in it for ${arch}: ${why} (${COMPILERS[arch]}). Nodes code in TypeScript then, which takes longer.`,
  ];
}
