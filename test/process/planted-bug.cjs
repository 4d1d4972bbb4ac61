/**
 * Preloaded into a node. While the file `bug` holds the name of a function, a copy of the marked value throws within it.
 * When the file `uncaught` appears, a timer throws.
 */
const { existsSync, readFileSync } = require('node:fs');
const { isMainThread } = require('node:worker_threads');

const MARK = 'a marked value';
/** Segments and most batches are larger. */
const [MIN_BYTES, MAX_BYTES] = [3_000, 4_000];

class PlantedBug extends Error {
  name = 'PlantedBug';
}

function maybeThrow(source) {
  if (!ArrayBuffer.isView(source) || source.byteLength < MIN_BYTES || source.byteLength > MAX_BYTES) return;
  if (!Buffer.from(source.buffer, source.byteOffset, source.byteLength).includes(MARK) || !existsSync('bug')) return;
  // Errors of the runtime quote data too.
  const bug = new PlantedBug(`a planted bug in '${MARK}'`);
  if (bug.stack.includes(readFileSync('bug', 'utf8'))) throw bug;
}

if (isMainThread) {
  for (const [prototype, name] of [
    [Object.getPrototypeOf(Uint8Array.prototype), 'set'],
    [Buffer.prototype, 'fill'],
  ]) {
    const method = prototype[name];
    prototype[name] = function (source, ...rest) {
      maybeThrow(source);
      return method.call(this, source, ...rest);
    };
  }
  const timer = setInterval(() => {
    if (!existsSync('uncaught')) return;
    clearInterval(timer);
    throw new PlantedBug('a planted bug');
  }, 20).unref();
}
