/** Loads the kernels of base/kernels.ts. */
import { KERNELS, MIN_KERNEL_BYTES } from '../../base/kernels.js';
import { loadAddon } from '../addons/load-addon.js';
import { compileCrc64Kernel } from './crc64-kernel.js';
import { compileSimdKernels } from './simd-kernels.js';

/**
 * A kernel is loaded once it would have handled this much within a second. Below that rate it would save less than 1% of
 * a core, which is not worth its 1 to 4 MiB.
 */
const LOAD_AFTER_BYTES = 12 * 1024 * 1024;
const WINDOW_MS = 1_000;

/** Call it once in each thread that handles values. */
export function installKernels(loadAfterBytes = LOAD_AFTER_BYTES): void {
  KERNELS.xxh32 = onDemand(loadAfterBytes, () => loadAddon('@node-rs/xxhash').xxh32);
  KERNELS.crc32 = onDemand(loadAfterBytes, () => loadAddon('@node-rs/crc32').crc32);
  KERNELS.crc64 = onDemand(loadAfterBytes, compileCrc64Kernel);
  KERNELS.simd = onDemand(loadAfterBytes, compileSimdKernels);
}

function onDemand<Kernel>(loadAfterBytes: number, load: () => Kernel): (bytes: number) => Kernel | undefined {
  let kernel: Kernel | undefined;
  let leftBytes = loadAfterBytes;
  let sinceMs = performance.now();
  return (bytes) => {
    if (bytes < MIN_KERNEL_BYTES) return undefined;
    if ((leftBytes -= bytes) > 0) return kernel;
    const nowMs = performance.now();
    const isBusy = loadAfterBytes === 0 || nowMs - sinceMs <= WINDOW_MS;
    [sinceMs, leftBytes] = [nowMs, isBusy ? Infinity : loadAfterBytes];
    if (!isBusy) return undefined;
    try {
      return (kernel = load());
    } catch {
      // The commands for a running cluster need no addon, and WebAssembly may be disabled. The code for short inputs
      // gives the same results.
      return undefined;
    }
  };
}
