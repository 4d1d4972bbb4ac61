/**
 * Chooses this process's XOR kernel: the native addon if it is installed and works, and otherwise the TypeScript loop.
 * The addon is CommonJS and an optional dependency, hence createRequire. It also loads in worker threads.
 */
import { reasonOf } from '../../../base/errors.js';
import { createRequire } from 'node:module';
import { Block, loopKernel, type XorKernel } from '../../../core/erasure/xor-kernel.js';

/** The part of @ronomon/reed-solomon that this module uses. */
interface XorAddon {
  XOR(source: Uint8Array, sourceOffset: number, target: Uint8Array, targetOffset: number, size: number): void;
}

export interface KernelChoice {
  readonly kernel: XorKernel;
  /** The reason why the loop was chosen, for the node's startup log line. Null if the addon is used. */
  readonly addonProblem: string | null;
}

/** A call into the addon costs about 85 ns, in which the loop processes 256 bytes (measured, Node 20, x64). */
const ADDON_MIN_BYTES = 256;
/**
 * The overhead of an addon call, in bytes. The call itself is worth 1 KiB, and the rest is the cost of switching from
 * one byte range to another. For RS(4,2) as 36 packets in 14 calls versus 33 packets in 25 calls: with 4 KiB packets it
 * takes 7.0 us versus 7.9 us; with 16 KiB packets they are equal on one thread, and the first takes 0.96 of the time
 * with two threads busy (measured, Node 20, x64).
 */
const ADDON_CALL_BYTES = 8_192;
/**
 * Below this size, creating the views costs more than memcpy saves. At 64 KiB it takes 0.7 of the time (measured, Node
 * 20, x64).
 */
const FILL_MIN_BYTES = 16_384;

/**
 * Chooses the kernel and never throws: if the addon is missing or broken, it falls back to the loop.
 * @param loadAddon Lets tests, which have the addon installed, run without it.
 */
export function chooseKernel(loadAddon: () => unknown = requireAddon): KernelChoice {
  try {
    const addon = loadAddon();
    if (!isXorAddon(addon)) return { kernel: loopKernel, addonProblem: 'the addon has no XOR function' };
    const kernel = addonKernel(addon);
    if (!passesSelfTest(kernel)) return { kernel: loopKernel, addonProblem: 'the addon computes wrong XOR results' };
    return { kernel, addonProblem: null };
  } catch (error) {
    return { kernel: loopKernel, addonProblem: reasonOf(error) };
  }
}

function requireAddon(): unknown {
  return createRequire(import.meta.url)('@ronomon/reed-solomon');
}

/**
 * Wraps the addon as a kernel. The addon aborts the process on identical source and target and on empty memory.
 * ErasureCodec refuses both, and short ranges go to the loop anyway.
 */
function addonKernel(addon: XorAddon): XorKernel {
  return {
    name: 'addon',
    callOverheadBytes: ADDON_CALL_BYTES,
    bytesPerMicrosecond: 14_000,
    xor(source, sourceOffset, target, targetOffset, sizeBytes) {
      if (sizeBytes < ADDON_MIN_BYTES) loopKernel.xor(source, sourceOffset, target, targetOffset, sizeBytes);
      else addon.XOR(source.bytes, sourceOffset, target.bytes, targetOffset, sizeBytes);
    },
    copy(source, sourceOffset, target, targetOffset, sizeBytes) {
      if (sizeBytes < FILL_MIN_BYTES) loopKernel.copy(source, sourceOffset, target, targetOffset, sizeBytes);
      else copyWithFill(source.bytes, sourceOffset, target.bytes, targetOffset, sizeBytes);
    },
  };
}

/** A source of Buffer methods. They work on any Uint8Array, and calling them on it directly saves creating a view. */
const anyBuffer: { fill(pattern: Uint8Array, start: number, end: number): unknown } = Buffer.alloc(0);

/**
 * Copies bytes using `fill`. TypedArray.set copies shared memory word by word, whereas filling with a pattern as long
 * as the range is a memcpy.
 */
function copyWithFill(source: Uint8Array, from: number, target: Uint8Array, to: number, sizeBytes: number): void {
  const pattern = source.subarray(from, from + sizeBytes);
  anyBuffer.fill.call(target, pattern, to, to + sizeBytes);
}

function isXorAddon(value: unknown): value is XorAddon {
  return typeof value === 'object' && value !== null && 'XOR' in value && typeof value.XOR === 'function';
}

/** Checks the kernel against the loop with one long XOR of each kind that a codec performs: aligned and unaligned. */
function passesSelfTest(kernel: XorKernel): boolean {
  const results = [kernel, loopKernel].map((candidate) => {
    const source = new Block(Uint8Array.from({ length: 1024 }, (_, i) => i * 7));
    const target = new Block(Uint8Array.from({ length: 1024 }, (_, i) => i * 13 + 1));
    candidate.xor(source, 0, target, 0, 512);
    candidate.xor(source, 3, target, 514, 509);
    return target.bytes.join();
  });
  return results[0] === results[1];
}
