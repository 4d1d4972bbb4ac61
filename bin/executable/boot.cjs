/**
 * What the single executable begins with: the program is inside of it, packed, and is unpacked once for each release, since threads and native parts
 * need files. From then on it starts like bin/dcache, with this process as its Node.
 */
const { createHash } = require('node:crypto');
const fs = require('node:fs');
const { createRequire } = require('node:module');
const os = require('node:os');
const { dirname, join, resolve } = require('node:path');
const { getAsset, getRawAsset } = require('node:sea');
const { brotliDecompressSync } = require('node:zlib');

const release = getAsset('release', 'utf8');
const LIST = 'files.json';

/** Folders that may keep it, the best first: those of the user, and one of his own among those that everybody may write. */
function* places() {
  const { DCACHE_UNPACK_DIR: named, XDG_CACHE_HOME: cache, HOME: home } = process.env;
  if (named) return yield resolve(named);
  if (cache) yield join(cache, 'dcache');
  if (home && home !== '/') yield join(home, '.cache', 'dcache');
  yield join(os.tmpdir(), `dcache-${process.getuid()}`);
}

/** Nobody else may have put something there. */
function isOwn(folder) {
  const { uid, mode } = fs.lstatSync(folder);
  return uid === process.getuid() && (mode & 0o022) === 0;
}

/** The list of its files is written last. Whoever tidies folders for temporary files may have taken some of them away since. */
function isWhole(folder) {
  try {
    const files = JSON.parse(fs.readFileSync(join(folder, LIST), 'utf8'));
    return files.every(({ path, bytes }) => fs.statSync(join(folder, path)).size === bytes);
  } catch {
    return false; // there is none, or a part of it is missing: it is unpacked
  }
}

/** Beside its place first, and moved there when it is whole: several may begin at the same time. */
function unpack(folder) {
  const beside = fs.mkdtempSync(join(dirname(folder), 'unpacking-'));
  try {
    writeProgram(beside);
    // Of one that is not whole nothing is of use, and a folder takes the place of an empty one only.
    if (fs.existsSync(folder) && !isWhole(folder)) fs.renameSync(folder, join(beside, 'old'));
    fs.renameSync(beside, folder);
    fs.rmSync(join(folder, 'old'), { recursive: true, force: true });
  } catch (error) {
    fs.rmSync(beside, { recursive: true, force: true });
    if (!isWhole(folder)) throw error;
  }
}

function writeProgram(target) {
  const packed = Buffer.from(getRawAsset('program'));
  const digest = createHash('sha256').update(packed).digest('hex');
  if (!release.endsWith(digest.slice(0, 16))) {
    throw new Error('the executable is damaged: its program is not the one that was put in');
  }
  const all = brotliDecompressSync(packed);
  let at = 4 + all.readUInt32LE(0);
  const list = all.toString('utf8', 4, at);
  for (const { path, bytes } of JSON.parse(list)) {
    const file = join(target, path);
    fs.mkdirSync(dirname(file), { recursive: true });
    fs.writeFileSync(file, all.subarray(at, at + bytes));
    at += bytes;
  }
  // Executable only for the sake of checkExecutable.
  fs.writeFileSync(join(target, LIST), list, { mode: 0o700 });
}

/** Native addons cannot be loaded from a file system that is mounted noexec, where no file counts as executable. */
function checkExecutable(folder) {
  try {
    fs.accessSync(join(folder, LIST), fs.constants.X_OK);
  } catch (cause) {
    const advice = 'under systemd, name the folder in ExecPaths=';
    throw new Error(`its file system is mounted noexec, so native addons cannot be loaded (${advice})`, { cause });
  }
}

function programFolder() {
  const failures = [];
  for (const parent of places()) {
    const folder = join(parent, release);
    try {
      fs.mkdirSync(parent, { recursive: true, mode: 0o700 });
      if (!isOwn(parent)) throw new Error('it belongs to somebody else, or others may write to it');
      if (!isWhole(folder)) unpack(folder);
      checkExecutable(folder);
      return folder;
    } catch (error) {
      failures.push(`${folder}: ${error.message}`);
    }
  }
  process.stderr.write(
    `dcache has to unpack itself once, and finds no place for that. Name a folder that it may write to by DCACHE_UNPACK_DIR.\n  ${failures.join('\n  ')}\n`,
  );
  process.exit(5);
}

const program = join(programFolder(), 'bin/dcache');
// Nodes that it starts are told what to run as if it were Node: `dcache .../bin/dcache node start`.
const args = process.argv.slice(2);
process.argv = [process.execPath, program, ...(args[0] === program ? args.slice(1) : args)];
createRequire(program)(program);
