/** Encodes and decodes group images in memory, as a node does with files. */
import {
  decodeImage,
  type ImageMemory,
  type ImageSource,
  type ReadImage,
} from '../../src/core/replication/codecs/image-codec.js';
import { encodeImage } from '../../src/core/replication/codecs/image-writer.js';
import type { GroupImage } from '../../src/core/replication/group-image.js';

export function fileOf(image: GroupImage): Uint8Array {
  return Buffer.concat([...encodeImage(image)]);
}

export function sourceOf(file: Uint8Array): ImageSource {
  const source = {
    remainingBytes: file.length,
    readInto(target: Uint8Array): boolean {
      const at = file.length - this.remainingBytes;
      this.remainingBytes -= target.length;
      target.set(file.subarray(at, at + target.length));
      return this.remainingBytes >= 0;
    },
  };
  return source;
}

/** Throws MalformedBytes. */
export function imageIn(file: Uint8Array, memory: ImageMemory): ReadImage {
  const steps = decodeImage(sourceOf(file), memory);
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}
