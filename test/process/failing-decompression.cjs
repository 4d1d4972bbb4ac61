/** Preloaded into a node: while the file `undecodable` exists, libzstd rejects every block, as if the records were corrupt. */
const { existsSync } = require('node:fs');
const { isMainThread } = require('node:worker_threads');

function withFault(library) {
  const func = (...declaration) => {
    const call = library.func(...declaration);
    if (!declaration[0].includes('ZSTD_decompress')) return call;
    return (...args) => (existsSync('undecodable') ? Infinity : call(...args));
  };
  return { func };
}

if (isMainThread) {
  const koffi = require('koffi');
  const load = (path, ...rest) =>
    path.includes('zstd') ? withFault(koffi.load(path, ...rest)) : koffi.load(path, ...rest);
  require.cache[require.resolve('koffi')].exports = { ...koffi, load };
}
