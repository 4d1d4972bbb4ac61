/**
 * A node as a child process of `cluster start`: started, started anew when it has left and asks for it (EXIT_RESTART, the answer to
 * `cluster restart`), stopped. A node that ends in any other way stays down: somebody should look at its log.
 */
import { spawn, type ChildProcess } from 'node:child_process';
import { closeSync, mkdirSync, openSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { EXIT_RESTART } from '../../base/errors.js';

const DCACHE = fileURLToPath(new URL('../../../bin/dcache', import.meta.url));

/** Settings of one node, as the Docker image has them for its own: with them all nodes would be at the same place. */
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

/** The environment of a node of `cluster start`. Ports that are "off" are so for all. */
export function sharedEnvironment(environment: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  const isShared = ([name, value]: [string, string | undefined]): boolean =>
    !OF_ONE_NODE.includes(name) || value === 'off';
  return Object.fromEntries(Object.entries(environment).filter(isShared));
}

/** Whether this process was started with a channel by somebody who has gone, which can be before this process listens for that. */
export function isOrphan(): boolean {
  return process.send !== undefined && !process.connected;
}

export interface NodeExit {
  /** Null if a signal has terminated the node, or it could not be started. */
  readonly code: number | null;
  /** The rest of a sentence whose subject is the node. */
  readonly how: string;
}

export class SupervisedNode {
  readonly nodeId: string;
  readonly logFile: string;
  /** Resolves with how it has ended when it is not started again. */
  readonly exited: Promise<NodeExit>;
  private readonly flags: readonly string[];
  private readonly onRestart: () => void;
  private child: ChildProcess;
  private stopping = false;
  private resolveExited: (exit: NodeExit) => void = () => undefined;

  /** @param folder of its data and its log. @param flags of `node start` */
  constructor(nodeId: string, folder: string, flags: readonly string[], onRestart: () => void) {
    this.nodeId = nodeId;
    this.flags = flags;
    this.onRestart = onRestart;
    this.logFile = join(folder, 'node.log');
    mkdirSync(folder, { recursive: true });
    this.exited = new Promise((resolve) => (this.resolveExited = resolve));
    this.child = this.spawn();
  }

  /** Undefined if it could not be started. */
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
