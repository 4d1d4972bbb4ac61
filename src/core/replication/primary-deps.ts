/** Declares the dependencies and the configuration of a primary (primary.ts). */
import type { GroupMember, JoiningMember } from '../cluster/map/cluster-map.js';
import type { DiscardsDeps } from './discard/discards.js';
import type { GroupJournal } from './group-journal.js';
import type { NodeMemory } from './memory/node-memory.js';
import type { ParityFolds } from './parity-folds.js';
import type { RecordedStore } from './recorded-store.js';
import type { LearnersDeps } from './resync/learners.js';
import type { MemorySumsCache } from './resync/memory-sums-cache.js';

/** The part of a group's configuration that concerns one partition. */
export interface PartitionConfiguration {
  readonly epoch: number;
  /** All members except the primary itself. */
  readonly replicas: readonly GroupMember[];
  readonly learners: readonly JoiningMember[];
  /** The bound above which no index is assigned. */
  readonly versionFloor: number;
  /** See `Group.undone`. Defaults to 0. */
  readonly undone?: number | undefined;
  /** The cluster's origin of versions, which never changes. Defaults to 0. */
  readonly versionOrigin?: number | undefined;
  /** Whether the map lists former members of the group, in which case nothing new may be committed (I35). */
  readonly hasFormerMembers?: boolean;
  /** Whether a holder of the group is out of sync, or a newcomer is joining it. */
  readonly hasUnsyncedNodes?: boolean;
  /** See `PartitionStore.movedBelow`. Defaults to 0. */
  readonly movedBelow?: number;
}

export interface PrimaryDeps extends LearnersDeps, Pick<DiscardsDeps, 'discardOwnShards'> {
  /** Set at a parity position, where an acting primary folds committed segments like any other parity holder. */
  readonly folds: ParityFolds | undefined;
  /** Returns whether this node is also primary of that other position of the group. */
  readonly isPrimaryOf: (position: number) => boolean;
  /** Creates the store that executes requests on `state`, which by then is applied to the end of its log. */
  readonly newStore: () => RecordedStore;
  /** Called when an internal error has interrupted a change, before it is thrown on. */
  readonly onError: (error: unknown) => void;
  /** The node's memory accounting. */
  readonly memory: NodeMemory;
  /** The group's cached memory sums. */
  readonly sums: MemorySumsCache;
  readonly journal?: Pick<GroupJournal, 'quiescingSinceMs' | 'room' | 'abandonImage'> | undefined;
}
