/**
 * Runs a node as a child process of `cluster start`. The node is restarted if it exits with EXIT_RESTART, its response
 * to `cluster restart`. After any other exit it stays down, so that the operator can inspect its log.
 */
import { spawn, type ChildProcess } from 'node:child_process';
import { closeSync, mkdirSync, openSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { EXIT_RESTART } from '../../base/errors.js';

const DCACHE = fileURLToPath(new URL('../../../bin/dcache', import.meta.url));

/**
 * Per-node settings, such as the Docker image sets for its own node. If they were inherited, all nodes would have the
 * same identity and addresses.
 */
const OF_ONE_NODE = [
  'DCACHE_ID',
  'DCACHE_PEERS',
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

export class SupervisedNode {
  readonly nodeId: string;
  readonly logFile: string;
  /** Resolves with the node's final exit, that is, one not followed by a restart. */
  readonly exited: Promise<NodeExit>;
  private readonly flags: readonly string[];
  private readonly onRestart: () => void;
  private child: ChildProcess;
  private stopping = false;
  private resolveExited: (exit: NodeExit) => void = () => undefined;

  /**
   * @param folder The directory for the node's data and log.
   * @param flags The flags for `node start`.
   */
  constructor(nodeId: string, folder: string, flags: readonly string[], onRestart: () => void) {
    this.nodeId = nodeId;
    this.flags = flags;
    this.onRestart = onRestart;
    this.logFile = join(folder, 'node.log');
    mkdirSync(folder, { recursive: true });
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
    this.stopping = true;
    if (this.child.connected) this.child.disconnect();
  }

  kill(): void {
    this.stopping = true;
    this.child.kill('SIGKILL');
  }

  private spawn(): ChildProcess {
    const log = openSync(this.logFile, 'a');
    const child = spawn(process.execPath, [DCACHE, 'node', 'start', ...this.flags], {
      // By the channel a node notices when this process is gone (run-node.ts).
      stdio: ['ignore', log, log, 'ipc'],
      // Ctrl-C reaches the whole terminal group; the nodes are told to stop by this process, in its own time.
      detached: true,
      // "1", and not "true": the program may have been replaced by one of an earlier release.
      env: { ...sharedEnvironment(process.env), DCACHE_SUPERVISED: '1' },
    });
    closeSync(log);
    child.once('exit', (code, signal) => {
      if (code === EXIT_RESTART && !this.stopping) {
        this.onRestart();
        this.child = this.spawn();
      } else
        this.resolveExited({
          code,
          how: signal === null ? `exited with code ${code}` : `was killed by ${signal}`,
        });
    });
    child.once('error', (error) => this.resolveExited({ code: null, how: `could not be started: ${error.message}` }));
    return child;
  }
}
