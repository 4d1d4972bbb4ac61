/** Adds clients with near caches to the history (ecc/near-readers.ts). */
import { NearReader } from '../ecc/near-readers.js';
import type { Workload } from './workload.js';

export const NEAR_CACHES: Workload = {
  name: 'near caches',
  cannotBear: ['raft mode'],
  partners: ['Redis history'],
  covers: [],
  start({ world, prng }) {
    const length = world.parameters.workload.nearReaders;
    const readers = Array.from({ length }, (_, i) => new NearReader(world, i, prng.fork()));
    for (const reader of readers) reader.start();
    return () => Promise.resolve(readers.forEach((reader) => reader.stop()));
  },
};
