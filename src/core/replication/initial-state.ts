/** Creates the state with which a node begins to hold a partition: an empty one, or that of an image. */
import { assert } from '../../base/assert.js';
import type { Group } from '../cluster/map/cluster-map.js';
import type { KeyHash } from '../store/index/key-hash.js';
import { STANDARD_LAYOUT, type SegmentLayout } from '../store/segments/layout.js';
import { PartitionStore } from '../store/segments/partition-store.js';
import { costOfEntry, EMPTY_HEADER } from './codecs/entry-codec.js';
import type { PartitionImage } from './group-image.js';
import type { NodeMemory } from './memory/node-memory.js';
import { Notes } from './notes.js';
import { PartitionLog } from './partition-log.js';
import type { PartitionState } from './partition-state.js';

interface StateDeps {
  readonly memory: NodeMemory;
  readonly hash: KeyHash;
  readonly layout?: SegmentLayout;
}

export function stateOfImage(deps: StateDeps, image: PartitionImage): PartitionState {
  const { store, appliedIndex, header } = image;
  const log = newLog(deps, appliedIndex, image.appliedEpoch);
  log.append(image.entries);
  return { store, log, appliedIndex, header, notes: new Notes(header.notes) };
}

/** Call it only when the partition itself starts empty. */
export function emptyState(deps: StateDeps, group: Group, position: number): PartitionState {
  const logStart = group.logStarts[position];
  assert(logStart !== undefined, 'every partition has a log start');
  return {
    store: newStore(deps),
    log: newLog(deps, logStart, 0),
    appliedIndex: logStart,
    header: EMPTY_HEADER,
    notes: new Notes(),
  };
}

export function newStore({ memory, hash, layout = STANDARD_LAYOUT }: StateDeps): PartitionStore {
  return new PartitionStore(memory.pool, layout, hash);
}

export function newLog({ memory, layout = STANDARD_LAYOUT }: StateDeps, index: number, epoch: number): PartitionLog {
  const costOf = (bytes: Uint8Array): number => (memory.isLimited ? costOfEntry(bytes, layout) : 0);
  return new PartitionLog(index, epoch, costOf, memory.entryBuffers);
}
