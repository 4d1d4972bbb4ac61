/** Finds out how dcache was installed, and words the command that repairs an addon there. */
import { existsSync } from 'node:fs';
import { basename, dirname, join, sep } from 'node:path';
import { isSea } from 'node:sea';
import { quoted } from '../../base/shell-words.js';

export interface Installation {
  /** `standalone` is a package with its own dependencies: a global installation, or the container image. */
  readonly kind: 'executable' | 'clone' | 'standalone' | 'project' | 'other manager';
  /** The directory whose package.json decides what npm installs, and which install scripts it runs. */
  readonly directory: string;
}

const OTHER_LOCK_FILES = ['pnpm-lock.yaml', 'yarn.lock', 'bun.lock', 'bun.lockb'];

/** @param root The directory of dcache's package.json. */
export function findInstallation(root: string, isExecutable = isSea()): Installation {
  if (isExecutable) return { kind: 'executable', directory: root };
  if (basename(dirname(root)) !== 'node_modules')
    return { kind: existsSync(join(root, 'src')) ? 'clone' : 'standalone', directory: root };
  const directory = root.slice(0, root.indexOf(`${sep}node_modules${sep}`)) || sep;
  const has = (name: string): boolean => existsSync(join(directory, name));
  if (OTHER_LOCK_FILES.some(has)) return { kind: 'other manager', directory };
  return has('package.json') ? { kind: 'project', directory } : { kind: 'standalone', directory: root };
}

/**
 * Returns a remedy that works with npm 10 to 12, whether the package was omitted, its build failed, or its install
 * script was blocked. It runs the script of no other package.
 * @param mayCompile Whether the package may have to be compiled.
 */
export function remedyFor({ kind, directory }: Installation, name: string, mayCompile = false): string {
  if (kind === 'executable')
    return 'build the executable on this platform with `npm run package`, or use the npm package';
  if (kind === 'other manager') {
    const script = mayCompile ? `, and allow the install script of ${name}` : '';
    return `reinstall with optional dependencies, using the package manager of ${directory}${script}`;
  }
  const scope = kind === 'standalone' ? ' --omit=dev --no-save' : '';
  const steps = [`cd ${quoted(directory)}`, `npm install --include=optional --ignore-scripts${scope}`];
  // npm 12 asks the installing project, and ignores the `allowScripts` of its dependencies.
  if (mayCompile && kind === 'project') steps.push(`npm pkg set --json allowScripts.${name}=true`);
  if (mayCompile) steps.push(`npm rebuild --ignore-scripts=false ${name}`);
  return steps.join(' && ');
}
