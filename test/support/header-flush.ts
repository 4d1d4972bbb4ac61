/** Flushes a partition by an entry that is only a header, as a primary does while it holds a staged batch (I23 b). */
import type { RecordedStore } from '../../src/core/replication/recorded-store.js';
import type { PrimaryPartition } from '../../src/core/replication/replica.js';

export function flushWithoutClear(primary: PrimaryPartition): ReturnType<PrimaryPartition['removeAllKeys']> {
  const { notes } = Reflect.get(primary, 'newest') as RecordedStore;
  const own = Object.getOwnPropertyDescriptor(notes, 'batchBytes');
  Object.defineProperty(notes, 'batchBytes', { value: 1, configurable: true });
  try {
    return primary.removeAllKeys();
  } finally {
    if (own === undefined) Reflect.deleteProperty(notes, 'batchBytes');
    else Object.defineProperty(notes, 'batchBytes', own);
  }
}
