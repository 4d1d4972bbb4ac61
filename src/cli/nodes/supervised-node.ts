/**
 * Runs a node as a child process, for `cluster start` and for `node start --workers`. The owner decides after which
 * exits it is restarted. The node stops by itself when this process is gone. A frozen node is killed, so that no wait
 * for its exit is endless.
 */
import { spawn, type ChildProcess } from 'node:child_process';
import { closeSync, mkdirSync, openSync } from 'node:fs';
import { dirname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { eventLoopScheduler, type Scheduler } from '../../base/scheduling/scheduler.js';
import { HEARTBEAT_FD_VARIABLE, HeartbeatWatchdog } from './heartbeat-pipe.js';
import type { MachineReadiness, WorkerMessage } from './worker-channel.js';

const DCACHE = fileURLToPath(new URL('../../../bin/dcache', import.meta.url));
const HEARTBEAT_FD = 4;
/** A node that loads its code or writes its values may be silent for this long. */
const SILENT_TRANSITION_MS = 60_000;
/** A process in an uninterruptible system call survives SIGKILL. A supervisor that stops abandons it after this long. */
const KILL_MS = 10_000;

/**
 * Per-node settings, such as the Docker image sets for its own node. If they were inherited, all nodes would have the
 * same identity and addresses.
 */
const PER_NODE_VARIABLES = [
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
    !PER_NODE_VARIABLES.includes(name) || value === 'off';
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
  /** A running node is killed after this long without a heartbeat. By default only a starting or stopping one is. */
  readonly frozenAfterMs?: number;
}

export interface SupervisedNodeDeps {
  readonly scheduler: Pick<Scheduler, 'after'>;
  /** The path of the command line program. */
  readonly program: string;
}

/** `frozen` has been sent SIGKILL for its silence. */
type Phase = 'starting' | 'running' | 'stopping' | 'frozen' | 'exited';

export class SupervisedNode {
  readonly nodeId: string;
  readonly logFile: string;
  /** Resolves with the node's final exit, that is, one not followed by a restart. */
  readonly exited: Promise<NodeExit>;
  private readonly launch: NodeLaunch;
  private readonly supervision: Supervision;
  private readonly deps: SupervisedNodeDeps;
  private child: ChildProcess;
  private phase: Phase = 'starting';
  private watchdog: HeartbeatWatchdog | undefined;
  private cancelAbandon: (() => void) | undefined;
  private stopping = false;
  /** Set while the node waits for its restart. */
  private pendingRestart: { readonly timer: NodeJS.Timeout; readonly after: NodeExit } | undefined;
  private resolveExited: (exit: NodeExit) => void = () => undefined;

  constructor(
    launch: NodeLaunch,
    supervision: Supervision,
    deps: SupervisedNodeDeps = { scheduler: eventLoopScheduler, program: DCACHE },
  ) {
    this.deps = deps;
    this.nodeId = launch.nodeId;
    this.logFile = launch.logFile;
    this.launch = launch;
    this.supervision = supervision;
    if (this.logFile !== '') mkdirSync(dirname(this.logFile), { recursive: true, mode: 0o700 });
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
    this.disableRestarts();
    if (this.phase === 'frozen') return this.kill();
    if (this.child.connected) this.child.disconnect();
    // A paused worker can still save its data. The nodes of `cluster start` may stay paused, for experiments with failures.
    if (this.supervision.frozenAfterMs !== undefined && process.platform !== 'win32') this.child.kill('SIGCONT');
    if (this.phase !== 'running') return;
    this.phase = 'stopping';
    this.watchdog?.reset();
  }

  kill(): void {
    this.disableRestarts();
    if (this.phase === 'exited') return;
    this.child.kill('SIGKILL');
    this.cancelAbandon ??= this.deps.scheduler.after(KILL_MS, () => this.abandon());
  }

  /** A message to a node that is exiting is dropped. */
  send(message: MachineReadiness): void {
    if (this.child.connected) this.child.send(message, () => undefined);
  }

  private disableRestarts(): void {
    this.stopping = true;
    if (this.pendingRestart === undefined) return;
    clearTimeout(this.pendingRestart.timer);
    this.resolveExited(this.pendingRestart.after);
  }

  private spawn(): ChildProcess {
    const log = this.logFile === '' ? 'inherit' : openSync(this.logFile, 'a', 0o600);
    const child = spawn(process.execPath, [this.deps.program, 'node', 'start', ...this.launch.flags], {
      // The IPC channel lets a node detect that this process has exited (run-node.ts).
      stdio: ['ignore', log, log, 'ipc', 'pipe'],
      // Ctrl-C reaches the whole process group, but this process stops the nodes itself.
      detached: true,
      env: { ...this.launch.environment, DCACHE_SUPERVISED: '1', [HEARTBEAT_FD_VARIABLE]: String(HEARTBEAT_FD) },
    });
    if (log !== 'inherit') closeSync(log);
    this.watchdog = new HeartbeatWatchdog(
      this.deps.scheduler,
      () => this.silenceLimitMs(),
      () => this.onFrozen(),
    );
    child.stdio[HEARTBEAT_FD]?.on('data', () => this.onHeartbeat()).on('error', () => undefined);
    child.on('message', (message: WorkerMessage) => this.onMessage(message));
    child.once('exit', (code, signal) => {
      const description = signal === null ? `exited with code ${code}` : `was killed by ${signal}`;
      child.stdio[HEARTBEAT_FD]?.destroy();
      this.onExit({ code, how: this.phase === 'frozen' ? `did not respond and ${description}` : description });
    });
    child.on('error', (error) => {
      if (child.pid === undefined) this.onExit({ code: null, how: `could not be started: ${error.message}` });
    });
    return child;
  }

  private silenceLimitMs(): number {
    const { frozenAfterMs } = this.supervision;
    return this.phase === 'running' ? (frozenAfterMs ?? Infinity) : Math.max(SILENT_TRANSITION_MS, frozenAfterMs ?? 0);
  }

  private onHeartbeat(): void {
    this.watchdog?.reset();
    if (this.phase === 'starting') this.phase = this.stopping ? 'stopping' : 'running';
  }

  private onMessage(message: WorkerMessage): void {
    if (this.phase === 'running' && message.type === 'stopping') this.phase = 'stopping';
    this.supervision.onMessage?.(message);
  }

  private onFrozen(): void {
    this.phase = 'frozen';
    if (this.stopping) this.kill();
    else this.child.kill('SIGKILL');
  }

  private abandon(): void {
    const { child } = this;
    if (child.connected) child.disconnect();
    child.stdio[HEARTBEAT_FD]?.destroy();
    child.unref();
    this.onExit({ code: null, how: `has not exited after SIGKILL (pid ${child.pid})` });
  }

  private onExit(exit: NodeExit): void {
    this.phase = 'exited';
    this.watchdog?.close();
    this.cancelAbandon?.();
    const delayMs = this.stopping ? undefined : this.supervision.restartAfterMs(exit);
    if (delayMs === undefined) return this.resolveExited(exit);
    const timer = setTimeout(() => {
      this.pendingRestart = undefined;
      this.phase = 'starting';
      this.child = this.spawn();
    }, delayMs);
    this.pendingRestart = { timer, after: exit };
  }
}
