/** What the router of raft mode is given, and the events that it receives. */
import type { Logger } from '../../base/log.js';
import type { Metrics } from '../../base/metrics.js';
import type { MemoryRules } from '../../core/store/reclaim/memory-limiter.js';
import type { ScriptEngine } from '../../core/store/scripts.js';
import type { KeyEventBuffer } from '../../core/store/watch/key-event-buffer.js';
import type { Compression } from '../compression/compression.js';
import type { ControlEvent } from '../control/events.js';
import type { PieceSizes } from '../data/piece-sizes.js';
import type { RequestRouterDeps } from '../data/request-router.js';
import type { WorkingMemory } from '../../service/working-memory.js';
import type { ControlSubmitterDeps } from './control-submitter.js';

/** The events that the router handles. Snapshots are handled by data-side.ts. */
export type RouterEvent = Exclude<
  ControlEvent,
  {
    type:
      | 'restore'
      | 'replay-start'
      | 'replay'
      | 'snapshot-due'
      | 'users'
      | 'dictionaries'
      | 'map'
      | 'let-go'
      | 'hand-over'
      | 'leave-refused'
      | 'unreachable'
      | 'awaiting-room'
      | 'unavailable-groups';
  }
>;

export interface RouterDeps extends RequestRouterDeps, ControlSubmitterDeps {
  /** Returns the wall-clock time in ms since 1970, which is authoritative while this node is leader. */
  readonly wallMs: () => number;
  /** Returns the start of the pause of expiry, from this node's live settings. */
  readonly pausedSinceMs?: () => number | undefined;
  /** The store's memory rules from this node's live settings. They apply cluster-wide while this node is leader. */
  readonly memoryRules: MemoryRules;
  /** Called before this node logs a lower limit than the one in force. It may raise that of `memoryRules`. */
  readonly beforeLowering?: (loggedBytes: number) => void;
  /** Compresses values before they are logged. If omitted, values are logged unchanged. */
  readonly compression?: Pick<Compression, 'writes' | 'recompression' | 'onApplied'>;
  /** If undefined, scripts are refused. */
  readonly scripts?: ScriptEngine | undefined;
  /** The store's key event buffer, or undefined if keys have no watchers. */
  readonly keyEvents?: KeyEventBuffer;
  /** How large values are split. Defaults to the values in LIMITS. */
  readonly pieceSizes?: PieceSizes;
  readonly workingMemory: WorkingMemory;
  /** See `TransactionGate`. */
  readonly defersBatches?: (nowMs: number) => boolean;
  readonly logger: Logger;
  readonly metrics?: Metrics;
}
