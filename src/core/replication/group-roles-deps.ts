/** What a group's replica and its roles are given. */
import type { GroupMember } from '../cluster/map/cluster-map.js';
import type { ValueCompressor } from '../compression/value-compressor.js';
import type { ErasureCodec } from '../erasure/erasure-codec.js';
import type { KeyHash } from '../store/index/key-hash.js';
import type { SegmentLayout } from '../store/segments/layout.js';
import type { FoldQueue } from './fold-queue.js';
import type { GroupHoldings } from './group-image.js';
import type { GroupJournal } from './group-journal.js';
import type { NodeMemory } from './memory/node-memory.js';
import type { GroupPort } from './messages.js';
import type { TransferPace } from './resync/transfer-pace.js';

export interface GroupRolesDeps {
  readonly self: GroupMember;
  readonly k: number;
  readonly m: number;
  readonly hash: KeyHash;
  /** See cluster/version-origin.ts. Defaults to 0. */
  readonly versionOrigin?: number | undefined;
  /** The codec for (k, m). */
  readonly codec: ErasureCodec;
  /** The node's queue for that code. Without it, all folds run inline. */
  readonly foldQueue?: FoldQueue | undefined;
  /** Defaults to the standard layout. */
  readonly layout?: SegmentLayout;
  /** The key size limit for layouts with small segments, in tests. */
  readonly maxKeyBytes?: number;
  /** The node's memory accounting: what it holds and may still allocate. */
  readonly memory: NodeMemory;
  /** The compressor, which knows the compression dictionaries. By default no value is compressed. */
  readonly compressor?: ValueCompressor;
  /** The transfer rate limiter shared by all groups of this node. Unlimited by default. */
  readonly pace?: TransferPace;
  /** Tests lower it, so that passes over few segments take several steps. */
  readonly segmentsPerStep?: number | undefined;
  /** The data that an earlier incarnation left for this shard position. Ownership of its memory is taken over. */
  readonly inherited?: GroupHoldings | undefined;
  /** Undefined if the node never has a journal. */
  readonly journal?: GroupJournal | undefined;
  readonly port: GroupPort;
}
