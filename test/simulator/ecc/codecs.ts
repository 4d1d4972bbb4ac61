/** Shares one codec per erasure code among all nodes and checkers. */
import { erasureCode } from '../../../src/core/erasure/erasure-code.js';
import { ErasureCodec } from '../../../src/core/erasure/erasure-codec.js';
import { chooseKernel } from '../../../src/platform/threads/codec-pool/xor-kernels.js';

const { kernel } = chooseKernel();
const codecs = new Map<string, ErasureCodec>();

export function codecOf(k: number, m: number): ErasureCodec {
  const name = `${k} ${m}`;
  let codec = codecs.get(name);
  if (codec === undefined) codecs.set(name, (codec = new ErasureCodec(erasureCode(k, m), kernel)));
  return codec;
}
