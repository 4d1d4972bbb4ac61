/**
 * Runs a node as a child process, for `cluster start` and for `node start --workers`. The owner decides after which
 * exits it is restarted. The node stops by itself when this process is gone.
 */
import { spawn, type ChildProcess } from 'node:child_process';
import { closeSync, mkdirSync, openSync } from 'node:fs';
import { dirname } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { MachineReadiness, WorkerMessage } from './worker-channel.js';

const DCACHE = fileURLToPath(new URL('../../../bin/dcache', import.meta.url));

/**
 * Per-node settings, such as the Docker image sets for its own node. If they were inherited, all nodes would have the
 * same identity and addresses.
 */
const OF_ONE_NODE = [
  'DCACHE_ID',
  'DCACHE_PEERS',
  'DCACHE_WORKERS',
  'DCACHE_LISTEN',
  'DCACHE_CONTROL_LISTEN',
  'DCACHE_DATA_LISTEN',
  'DCACHE_HTTP_LISTEN',
  'DCACHE_REDIS_LISTEN',
  'DCACHE_SENTINEL_LISTEN',
  'DCACHE_SENTINEL_ADVERTISE',
  'DCACHE_SENTINEL_MASTER_ADVERTISE',
  'DCACHE_ADVERTISE_HOST',
  'DCACHE_REPLACE',
];

/** Returns the environment for a node of `cluster start`. A port set to "off" is disabled on all nodes. */
export function sharedEnvironment(environment: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  const isShared = ([name, value]: [string, string | undefined]): boolean =>
    !OF_ONE_NODE.includes(name) || value === 'off';
  return Object.fromEntries(Object.entries(environment).filter(isShared));
}

/**
 * Returns whether the parent that started this process with an IPC channel has exited, which can happen before this
 * process listens for the disconnect.
 */
export function isOrphan(): boolean {
  return process.send !== undefined && !process.connected;
}

export interface NodeExit {
  /** The exit code, or null if a signal terminated the node or it could not be started. */
  readonly code: number | null;
  /** A description of the exit, which completes a sentence whose subject is the node. */
  readonly how: string;
}

export interface NodeLaunch {
  readonly nodeId: string;
  /** The flags for `node start`. */
  readonly flags: readonly string[];
  readonly environment: NodeJS.ProcessEnv;
  /** The file for the node's output, or empty if it shares the output of this process. */
  readonly logFile: string;
}

export interface Supervision {
  /** Returns the delay before a restart, or undefined if the node stays down. It is not called after `stop` or `kill`. */
  readonly restartAfterMs: (exit: NodeExit) => number | undefined;
  readonly onMessage?: (message: WorkerMessage) => void;
}

export class SupervisedNode {
  readonly nodeId: string;
  readonly logFile: string;
  /** Resolves with the node's final exit, that is, one not followed by a restart. */
  readonly exited: Promise<NodeExit>;
  private readonly launch: NodeLaunch;
  private readonly supervision: Supervision;
  private child: ChildProcess;
  private stopping = false;
  /** Set while the node waits for its restart. */
  private pendingRestart: { readonly timer: NodeJS.Timeout; readonly after: NodeExit } | undefined;
  private resolveExited: (exit: NodeExit) => void = () => undefined;

  constructor(launch: NodeLaunch, supervision: Supervision) {
    this.nodeId = launch.nodeId;
    this.logFile = launch.logFile;
    this.launch = launch;
    this.supervision = supervision;
    if (this.logFile !== '') mkdirSync(dirname(this.logFile), { recursive: true });
    this.exited = new Promise((resolve) => (this.resolveExited = resolve));
    this.child = this.spawn();
  }

  /** The process id, or undefined if the node could not be started. */
  get pid(): number | undefined {
    return this.child.pid;
  }

  /**
   * Asks the node to stop by closing its channel. A signal could count as a second one if the node has had its own, and would kill a
   * node that is still loading its code.
   */
  stop(): void {
    this.endRestarts();
    if (this.child.connected) this.child.disconnect();
  }

  kill(): void {
    this.endRestarts();
    this.child.kill('SIGKILL');
  }

  /** A message to a node that is exiting is dropped. */
  send(message: MachineReadiness): void {
    if (this.child.connected) this.child.send(message, () => undefined);
  }

  private endRestarts(): void {
    this.stopping = true;
    if (this.pendingRestart === undefined) return;
    clearTimeout(this.pendingRestart.timer);
    this.resolveExited(this.pendingRestart.after);
  }

  private spawn(): ChildProcess {
    const log = this.logFile === '' ? 'inherit' : openSync(this.logFile, 'a');
    const child = spawn(process.execPath, [DCACHE, 'node', 'start', ...this.launch.flags], {
      // By the channel a node notices when this process is gone (run-node.ts).
      stdio: ['ignore', log, log, 'ipc'],
      // Ctrl-C reaches the whole terminal group; the nodes are told to stop by this process, in its own time.
      detached: true,
      // "1", and not "true": the program may have been replaced by one of an earlier release.
      env: { ...this.launch.environment, DCACHE_SUPERVISED: '1' },
    });
    if (log !== 'inherit') closeSync(log);
    child.on('message', (message: WorkerMessage) => this.supervision.onMessage?.(message));
    child.once('exit', (code, signal) =>
      this.onExit({ code, how: signal === null ? `exited with code ${code}` : `was killed by ${signal}` }),
    );
    child.on('error', (error) => {
      if (child.pid === undefined) this.onExit({ code: null, how: `could not be started: ${error.message}` });
    });
    return child;
  }

  private onExit(exit: NodeExit): void {
    const delayMs = this.stopping ? undefined : this.supervision.restartAfterMs(exit);
    if (delayMs === undefined) return this.resolveExited(exit);
    const timer = setTimeout(() => {
      this.pendingRestart = undefined;
      this.child = this.spawn();
    }, delayMs);
    this.pendingRestart = { timer, after: exit };
  }
}
