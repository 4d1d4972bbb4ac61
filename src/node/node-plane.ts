/** The main thread's side of a node by its mode: its store, with what that is made from and has open. */
import type { ControlActor } from '../actors/control/control-actor.js';
import type { ControlRequests } from '../actors/control/control-options.js';
import type { DataPlane } from '../actors/data/data-plane.js';
import type { ActorRef } from '../actors/runtime/actor.js';
import type { Security } from '../security/node-security.js';
import type { Logger } from '../base/log.js';
import type { Metrics } from '../base/metrics.js';
import type { DataReport } from '../cluster/leases/heartbeat.js';
import type { NodeIdentity } from '../cluster/membership/node-identity.js';
import type { RpcServer } from '../actors/rpc-server.js';
import type { ScriptEngine } from '../store/scripts.js';
import type { KeyWatch } from '../store/watch/key-watch.js';
import type { NodeConfig } from './config.js';
import type { Persistence } from './persistence.js';
import type { ProcessMemory } from './process-memory.js';

export interface NodePlane {
  /** Requests and events go straight to it. */
  readonly store: DataPlane;
  /** Reads the node's data from disk at its start. Every Redis command checks it. */
  readonly loader: { readonly isReading: boolean };
  /** Whether every write is appended to a file: the Raft log, or the journal. */
  readonly logsWrites: boolean;
  /** In ecc mode; raft mode has all on disk at any time. */
  readonly persistence?: Persistence;
  /**
   * Opens the ports that it has of its own, once, before the first event. Rejects with PORT_IN_USE or CONFIG_INVALID.
   * @param service answers what other nodes ask there
   */
  open(service: RpcServer): Promise<void>;
  /** Ends whatever is still under way. */
  stop(): void;
  /** After `stop`, of a node that stops in good order: writes what its next life needs. Rejects with DISK_FULL. */
  save?(): Promise<void>;
  /** Closes what it has open, after `stop`, whether it was opened or not. */
  close(): Promise<void>;
}

export interface NodePlaneDeps {
  readonly config: NodeConfig;
  readonly logger: Logger;
  readonly metrics: Metrics;
  readonly speaker: NodeIdentity;
  readonly security: Security;
  readonly scripts: ScriptEngine;
  readonly watch: KeyWatch;
  readonly memory: Pick<ProcessMemory, 'pool' | 'buffers'>;
  /** The lease that the control thread publishes (actors/control/ecc/lease-memory.ts). */
  readonly lease: SharedArrayBuffer;
  /** Undefined until the control thread is up. */
  readonly control: () => ActorRef<ControlActor> | undefined;
  /** What the control actor is told all the time, and does not answer. Entries are handed over. */
  readonly submit: (requests: ControlRequests, onTaken: () => void) => void;
  readonly report: (report: DataReport) => void;
  /** To the person who waits for the node to start or stop. */
  readonly say: (line: string) => void;
  /** The state cannot be what it should be, or the control side is gone: the node must not go on. */
  readonly onFailure: (error: unknown) => void;
}
