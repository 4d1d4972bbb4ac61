/** Lists the packages that stay outside bundle/, with their transitive dependencies according to package-lock.json. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from '../tooling/files.mjs';

/** The packages that are loaded by name at run time (bundle-dcache.mjs), without development dependencies. */
const NEEDED = [
  'lmdb',
  'piscina',
  '@ronomon/reed-solomon',
  'koffi',
  '@cloudpss/zstd',
  'pino-pretty',
  'ioredis',
  '@node-rs/xxhash',
  '@node-rs/crc32',
];

/** Only a binary of this package is loaded, so it needs none of its dependencies. */
const BINARY_ONLY = '@cloudpss/zstd';

/** Packages have one binary package per platform, of which only one is needed. */
function isFor({ os, cpu, libc }, arch) {
  return (os ?? ['linux']).includes('linux') && (cpu ?? [arch]).includes(arch) && (libc ?? ['glibc']).includes('glibc');
}

/**
 * @param {string} arch As in `process.arch`.
 * @returns {{path: string, name: string, version: string}[]} Paths are relative to the project root.
 */
export function runtimePackages(arch) {
  const { packages } = JSON.parse(readFileSync(join(ROOT, 'package-lock.json'), 'utf8'));
  const found = new Map();
  /** Resolves a package as Node does: in the nearest node_modules, and then in its ancestors. */
  const locate = (name, from) => {
    for (let folder = from; ; folder = folder.replace(/(?:^|\/)node_modules\/(?:@[^/]+\/)?[^/]+$/, '')) {
      const path = `${folder === '' ? '' : `${folder}/`}node_modules/${name}`;
      if (packages[path] !== undefined) return path;
      if (folder === '') return undefined;
    }
  };
  const add = (name, from) => {
    const path = locate(name, from);
    const entry = packages[path];
    if (entry === undefined || found.has(path) || !isFor(entry, arch)) return;
    found.set(path, { path, name, version: entry.version });
    if (name === BINARY_ONLY) return;
    const { dependencies, optionalDependencies } = entry;
    for (const needed of Object.keys({ ...dependencies, ...optionalDependencies })) add(needed, path);
  };
  for (const name of NEEDED) add(name, '');
  return [...found.values()];
}
