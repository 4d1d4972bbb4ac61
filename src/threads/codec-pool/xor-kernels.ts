/**
 * Chooses the XOR kernel of this process: the native addon where it is installed and works, else the loop in TypeScript.
 * The addon is CommonJS and an optional dependency, hence createRequire; it loads in worker threads too.
 */
import { reasonOf } from '../../base/errors.js';
import { createRequire } from 'node:module';
import { Block, loopKernel, type XorKernel } from '../../erasure/xor-kernel.js';

/** What this program uses of @ronomon/reed-solomon. */
interface XorAddon {
  XOR(source: Uint8Array, sourceOffset: number, target: Uint8Array, targetOffset: number, size: number): void;
}

export interface KernelChoice {
  readonly kernel: XorKernel;
  /** Why the loop was taken, for the one line that the node logs at start; null with the addon. */
  readonly addonProblem: string | null;
}

/** A call into the addon costs some 85 ns, in which the loop does 256 bytes (measured, Node 20, x64). */
const ADDON_MIN_BYTES = 256;
/**
 * The call itself is 1 KiB; the rest is what it costs to leave one run of bytes for another. RS(4,2) as 36 packets in 14 calls or as 33 in
 * 25: at 4 KiB a packet 7.0 us against 7.9, at 16 KiB level in one thread, and 0.96 of the time with two at work (measured, Node 20, x64).
 */
const ADDON_CALL_BYTES = 8_192;
/** Below this the views cost more than memcpy saves; at 64 KiB it takes 0.7 of the time (measured, Node 20, x64). */
const FILL_MIN_BYTES = 16_384;

/**
 * Never throws: a missing or broken addon is a reason to take the loop.
 * @param loadAddon for tests, which have the addon installed and want to be without.
 */
export function chooseKernel(loadAddon: () => unknown = requireAddon): KernelChoice {
  try {
    const addon = loadAddon();
    if (!isXorAddon(addon)) return { kernel: loopKernel, addonProblem: 'the addon has no XOR function' };
    const kernel = addonKernel(addon);
    if (!agreesWithLoop(kernel)) return { kernel: loopKernel, addonProblem: 'the addon computes wrong XOR results' };
    return { kernel, addonProblem: null };
  } catch (error) {
    return { kernel: loopKernel, addonProblem: reasonOf(error) };
  }
}

function requireAddon(): unknown {
  return createRequire(import.meta.url)('@ronomon/reed-solomon');
}

/**
 * The addon aborts the process on equal source and target and on empty memory; ErasureCodec refuses both, and what is
 * short goes to the loop anyway.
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
      else fillBy(source.bytes, sourceOffset, target.bytes, targetOffset, sizeBytes);
    },
  };
}

/** Its methods work on every Uint8Array, and a view less is made when they are called on that. */
const anyBuffer: { fill(pattern: Uint8Array, start: number, end: number): unknown } = Buffer.alloc(0);

/** TypedArray.set moves shared memory word by word; filling with a pattern as long as what is filled is a memcpy. */
function fillBy(source: Uint8Array, from: number, target: Uint8Array, to: number, sizeBytes: number): void {
  const pattern = source.subarray(from, from + sizeBytes);
  anyBuffer.fill.call(target, pattern, to, to + sizeBytes);
}

function isXorAddon(value: unknown): value is XorAddon {
  return typeof value === 'object' && value !== null && 'XOR' in value && typeof value.XOR === 'function';
}

/** One XOR of each kind that a codec makes: long, aligned and not. */
function agreesWithLoop(kernel: XorKernel): boolean {
  const results = [kernel, loopKernel].map((candidate) => {
    const source = new Block(Uint8Array.from({ length: 1024 }, (_, i) => i * 7));
    const target = new Block(Uint8Array.from({ length: 1024 }, (_, i) => i * 13 + 1));
    candidate.xor(source, 0, target, 0, 512);
    candidate.xor(source, 3, target, 514, 509);
    return target.bytes.join();
  });
  return results[0] === results[1];
}
