/** The mode-specific part of a node's main thread: its store, with the store's dependencies and open resources. */
import type { ControlActor } from '../actors/control/control-actor.js';
import type { ControlRequests } from '../actors/control/control-options.js';
import type { DataPlane } from '../actors/data/data-plane.js';
import type { WorkingMemory } from '../service/working-memory.js';
import type { RpcServer } from '../actors/rpc-server.js';
import type { ActorRef } from '../actors/runtime/actor.js';
import type { Logger } from '../base/log.js';
import type { Metrics } from '../base/metrics.js';
import type { DataReport } from '../core/cluster/leases/heartbeat.js';
import type { NodeIdentity } from '../core/cluster/membership/node-identity.js';
import type { Zstandard } from '../core/compression/zstandard.js';
import type { ScriptEngine } from '../core/store/scripts.js';
import type { KeyWatch } from '../core/store/watch/key-watch.js';
import type { Security } from '../net/security/node-security.js';
import type { NodeConfig } from './config/config.js';
import type { NodeSettings } from './config/node-settings.js';
import type { ProcessMemory } from './memory/process-memory.js';
import type { Persistence } from './persistence.js';
import type { Containment } from '../service/containment/containment.js';

export interface NodePlane {
  /** The store, which receives requests and events directly. */
  readonly store: DataPlane;
  /** Reads the node's data from disk at startup. Every Redis command checks it. */
  readonly loader: { readonly isReading: boolean };
  /** Whether every write is appended to a file: the Raft log, or the journal. */
  readonly logsWrites: boolean;
  /** Present only in ecc mode. In raft mode everything is on disk at all times. */
  readonly persistence?: Persistence;
  /**
   * Opens the plane's own ports. It is called once, before the first event. Rejects with PORT_IN_USE, NODE_ID_IN_USE or
   * CONFIG_INVALID.
   * @param service Handles the requests that other nodes send to those ports.
   */
  open(service: RpcServer): Promise<void>;
  /** Aborts all work still in progress. */
  stop(): void;
  /** See `Forwarder.cannotConnect`. It is omitted in ecc mode, where the leader judges such links (I66). */
  cannotForwardTo?(clientAddress: string): boolean;
  /** Writes what the next incarnation needs. It is called after `stop` on a clean shutdown. Rejects with DISK_FULL. */
  save?(): Promise<void>;
  /** Closes all resources. It is called after `stop`, whether or not the plane was opened. */
  close(): Promise<void>;
}

export interface NodePlaneDeps {
  readonly config: NodeConfig;
  /** Locks the data directory. `open` calls it first, and nothing in the directory may be changed before. */
  readonly lockDirectory: () => void;
  readonly settings: NodeSettings;
  readonly logger: Logger;
  readonly metrics: Metrics;
  readonly containment: Containment;
  readonly nodeIdentity: NodeIdentity;
  readonly security: Security;
  readonly scripts: ScriptEngine;
  readonly watch: KeyWatch;
  readonly memory: Pick<ProcessMemory, 'pool' | 'buffers'>;
  readonly workingMemory: WorkingMemory;
  readonly zstandard: Zstandard;
  /** The lease that the control thread publishes (actors/control/ecc/lease-memory.ts). */
  readonly lease: SharedArrayBuffer;
  /** Returns the control actor, or undefined until the control thread is up. */
  readonly control: () => ActorRef<ControlActor> | undefined;
  /** Sends the frequent one-way messages to the control actor. Entries are handed over. */
  readonly submit: (requests: ControlRequests, onHandled: () => void) => void;
  readonly report: (report: DataReport) => void;
  /** See `IssuerDeps`. */
  readonly isIsolated: () => boolean;
  /** Prints a line for the operator who is waiting for the node to start or stop. */
  readonly print: (line: string) => void;
  /** Called if the state is inconsistent or the control side is gone. The node must not continue. */
  readonly onFailure: (error: unknown) => void;
}
