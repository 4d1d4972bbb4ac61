/** Defines what cross-partition transactions need from the node, and sends their messages. */
import type { ByteWriter } from '../../../base/byte-writer.js';
import { asDcacheError, DcacheError } from '../../../base/errors.js';
import type { NodeId } from '../../../base/ids.js';
import type { Metrics } from '../../../base/metrics.js';
import type { SlotTable } from '../../../core/cluster/map/slot-table.js';
import type { KvReply } from '../../../protocol/replies.js';
import type { KeyWrite, KvRequest } from '../../../protocol/requests.js';
import type { ScriptedTransaction } from '../../../protocol/programs.js';
import type { WriteCost } from '../../../core/store/write-cost.js';
import type { PendingRequest } from '../../data/pending-request.js';
import type { WorkingMemory } from '../../../service/working-memory.js';
import type { TransactionGate } from '../../snapshots/transaction-gate.js';
import { AttemptQueue } from './attempt-queue.js';
import type { PartitionDemand } from './batch-memory.js';
import { BlindChoice } from './blind-choice.js';
import { DerivedKeys } from './derived-keys.js';
import { HomeChoice } from './home-choice.js';
import { decodeResponse, type LockMode, type Response, beginResponse, type MessageOf } from './messages.js';
import { ProgramQueues } from './program-queues.js';

/** The node's access to all partitions (ecc-router.ts). */
export interface PartitionRoutes {
  /** Returns the number of the key's partition. A switch replaces the function, so one that is kept stays consistent. */
  readonly numberOf: (key: Uint8Array) => number;
  /** The table by which `numberOf` divides the slots. */
  readonly slots: SlotTable;
  /** Returns where the key's partition is stored, if that is known. */
  placementOf?(key: Uint8Array): Pick<PartitionDemand, 'group' | 'nodes'> | undefined;
  /** Returns undefined while the key has no primary, or its reads must wait. */
  primaryOf?(key: Uint8Array): NodeId | undefined;
  /** Whether a migration is about to switch, which would abort a staged batch. */
  readonly defersBatches?: boolean;
  /** When this node last learned of a data loss, on the scheduler's clock (I85 b). */
  readonly lossAtMs?: number;
  /** Routes a request of this node itself, even while the node accepts no more from clients. */
  send(request: KvRequest, timeoutMs: number): Promise<KvReply>;
}

export interface QueuedProgram {
  readonly pending: PendingRequest;
  readonly request: ScriptedTransaction;
  /** See `Coordinator.submit`. */
  readonly usedKey: Uint8Array | undefined;
  /** A key of its coordinator's partition. */
  readonly homeKey: Uint8Array;
  /** See `ScriptEngine.commandOf`. */
  readonly command: string;
  readonly mode: LockMode;
  /** The keys by which it is queued, in Latin-1. */
  readonly names: readonly string[];
  /** See program-queues.ts. */
  readonly joinsAny?: boolean;
  /**
   * Has its coordinator settle the programs, of which it is the first, or return them to the router. Never rejects.
   * @param onProgress Given if they are at the head of a queue, and called whenever that advances.
   */
  complete(programs: readonly QueuedProgram[], onProgress?: (nowMs: number) => void): Promise<void>;
}

/** What the coordinators of a node have in common. */
export class CoordinatorState {
  /** The programs of one kind do not queue behind those of another. */
  readonly queues: Readonly<Record<'write' | 'read' | 'staged', ProgramQueues<QueuedProgram>>>;
  /** A few programs with many keys keep all nodes busy, and the messages of more would time out in their queues. */
  readonly wide = new AttemptQueue(4);
  readonly derivedKeys = new DerivedKeys();
  readonly homes = new HomeChoice();
  readonly blindChoice = new BlindChoice();
  /** Answers a round of an optimistic read. The router sets it. */
  respondToRead = (_: MessageOf<'read' | 'confirm'>): ByteWriter => beginResponse('no');
  /** The number of attempts of staged batches in progress. */
  runningBatches = 0;

  constructor(nowMs: () => number) {
    this.queues = { write: new ProgramQueues(nowMs), read: new ProgramQueues(nowMs), staged: new ProgramQueues(nowMs) };
  }
}

export interface TransactionDeps {
  /**
   * The partition's number, which is the code of its slots (cluster/map/slot-table.ts), and the epoch in which this node
   * became its primary, raised by each restart (I164 b). No other primary has the same pair.
   */
  readonly partition: number;
  readonly epoch: number;
  readonly routes: PartitionRoutes;
  readonly gate: TransactionGate;
  readonly shared: CoordinatorState;
  readonly memory: WorkingMemory;
  /** See `NodeMemory.capacityBytes`. */
  readonly capacityBytes: () => number;
  /** See `NodeMemory.slackBytes`. */
  readonly slackBytes: () => number;
  readonly metrics: Metrics;
  readonly wallMs: () => number;
}

/** The steps that messages share with other requests (partition/slow-path.ts). */
export interface RequestSteps {
  attempt(pending: PendingRequest): void;
  parkForRetry(pending: PendingRequest): void;
  /** Each of the next two returns false if the request has been parked or refused. */
  hasRecords(pending: PendingRequest, request: KvRequest): boolean;
  tryAdmit(pending: PendingRequest, write: KeyWrite, nowMs: number, extraBytes: number, cost?: WriteCost): boolean;
  /** Returns whether a write that cannot be refused lacks this much memory, and should keep waiting for it. */
  isMemoryExpected(bytes: number, sinceMs: number): boolean;
  recordWrite(request: KeyWrite, reply: KvReply, nowMs: number): void;
}

/** Sends a message, and resolves with its response or failure. */
export function exchange(
  routes: PartitionRoutes,
  request: ScriptedTransaction,
  timeoutMs: number,
): Promise<Response | DcacheError> {
  return routes.send(request, timeoutMs).then(responseIn).catch(asDcacheError);
}

function responseIn(reply: KvReply): Response {
  if (reply.type === 'transaction' && reply.encodedReply !== undefined) return decodeResponse(reply.encodedReply);
  throw new DcacheError('INTERNAL', `a transaction message was answered by ${reply.type}`);
}
