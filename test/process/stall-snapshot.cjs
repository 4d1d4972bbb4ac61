/**
 * This script is preloaded into a node. It stalls the writing of snapshot files at the step that $STALL_SNAPSHOT names,
 * and reports that on stderr, so that a test can kill the node at exactly that step.
 */
const { promises: files, writeSync } = require('node:fs');
const { syncBuiltinESMExports } = require('node:module');

const { open, rename } = files;
const isSnapshot = (path) => /snapshots.[^/]+\.unfinished$/.test(String(path));

async function maybeStall(step) {
  if (step !== process.env.STALL_SNAPSHOT) return;
  writeSync(2, `snapshot stalled: ${step}\n`);
  await new Promise(() => undefined);
}

files.open = async (path, ...rest) => {
  const handle = await open(path, ...rest);
  if (!isSnapshot(path)) return handle;
  const write = handle.writeFile.bind(handle);
  handle.writeFile = async (piece) => {
    const half = piece.length >>> 1;
    await write(piece.subarray(0, half));
    await maybeStall('partly written');
    await write(piece.subarray(half));
  };
  return handle;
};

files.rename = async (from, to) => {
  if (isSnapshot(from)) await maybeStall('flushed');
  await rename(from, to);
  if (isSnapshot(from)) await maybeStall('renamed');
};

syncBuiltinESMExports();
