/** Stages, commits and applies the effects of a staged program on a store. */
import { PIECE_SIZES } from '../../src/actors/data/piece-sizes.js';
import { fromLatin1 } from '../../src/base/bytes.js';
import { DcacheError } from '../../src/base/errors.js';
import { finished } from '../../src/base/paced.js';
import type { LoggedWrite } from '../../src/core/store/log/logged-writes.js';
import { ALL_DATABASES, isInDatabase } from '../../src/protocol/databases.js';
import type { StagedResult } from '../../src/core/store/scripts.js';
import type { SegmentKvStore } from '../../src/core/store/segment-kv-store.js';
import { type BatchEffects, planBatch } from '../../src/core/store/staged/plan-batch.js';

/** @throws DcacheError if the store refuses a piece, in which case nothing is changed. */
export function applyBatch(store: SegmentKvStore, result: StagedResult, nowMs: number): void {
  const batch = 'batch';
  const effects: BatchEffects = {
    writes: result.writes,
    cleared: result.cleared,
    events: result.events ?? [],
    mayUseReserve: result.mayUseReserve === true,
    growthBytes: [...result.growth].reduce((sum, { bytes }) => sum + bytes, 0),
    stored(name) {
      const key = fromLatin1(name);
      if (result.cleared.some((database) => isInDatabase(key, database))) return undefined;
      const reply = store.read({ type: 'inspect', key }, nowMs);
      return reply.type === 'inspect' && reply.found ? { ...reply, key, recreate: undefined } : undefined;
    },
  };
  try {
    for (const piece of finished(planBatch(effects, PIECE_SIZES)).pieces) {
      const reply = store.apply({ type: 'stage', batch, piece });
      if (reply?.type === 'rejected') throw new DcacheError(reply.code, reply.message);
    }
  } finally {
    // A batch that lacks its last piece is aborted instead.
    store.apply({ type: 'resolve', batch, commits: true });
    for (const write of stepsOf(() => store, batch)) store.apply(write);
  }
}

/** Yields the entries with which a Raft leader applies a resolved batch. Each must be applied before the next is taken. */
export function* stepsOf(storeNow: () => SegmentKvStore, batch: string): Generator<LoggedWrite, void> {
  const hasKeys = (database: number): boolean => storeNow().segmentStore.values.databaseTags.countOf(database) > 0;
  while (!storeNow().batches.isEmpty) {
    const database = storeNow().batches.all.get(batch)?.nextCleared;
    if (database === ALL_DATABASES) yield { type: 'flush', database };
    else if (database !== undefined) while (hasKeys(database)) yield { type: 'flush', database };
    yield { type: 'step', batch };
  }
}
