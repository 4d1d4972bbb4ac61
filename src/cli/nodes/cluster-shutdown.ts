/** Stops the nodes of `cluster start` on a signal, and finds out which of them did not shut down cleanly. */
import { EXIT_DATA, EXIT_OK, EXIT_RESTART } from '../../base/errors.js';
import { handleStopSignals } from '../../platform/system/stop-signals.js';
import type { NodeExit, SupervisedNode } from './supervised-node.js';

type Stoppable = Pick<SupervisedNode, 'nodeId' | 'exited' | 'stop' | 'kill'>;

export interface UncleanExit extends NodeExit {
  readonly nodeId: string;
}

export class ClusterShutdown {
  /** Whether a signal has arrived. */
  isRequested = false;
  private readonly nodes: Stoppable[] = [];
  private readonly unclean: (UncleanExit & { readonly isDuringShutdown: boolean })[] = [];
  private hasCleanExit = false;
  private readonly stopHandling: () => void;

  constructor(print: (line: string) => void) {
    this.stopHandling = handleStopSignals({
      onStop: () => {
        this.isRequested = true;
        print('stopping the nodes');
        this.stopNodes();
      },
      onForce: () => {
        for (const node of this.nodes) node.kill();
      },
    });
  }

  add(node: Stoppable): void {
    this.nodes.push(node);
    void node.exited.then((exit) => {
      // `cluster stop` and signals to the nodes bypass this process, which sees only that nodes begin to exit cleanly.
      const isDuringShutdown = this.isRequested || this.hasCleanExit || exit.code === EXIT_DATA;
      if (exit.code === EXIT_OK || exit.code === EXIT_RESTART) this.hasCleanExit = true;
      else this.unclean.push({ nodeId: node.nodeId, ...exit, isDuringShutdown });
    });
  }

  stopNodes(): void {
    for (const node of this.nodes) node.stop();
  }

  /** Resolves when all nodes have exited. Nodes that died while the others went on serving are not reported, since those have their data. */
  async finished(): Promise<readonly UncleanExit[]> {
    await Promise.all(this.nodes.map(({ exited }) => exited));
    this.stopHandling();
    return this.unclean.filter(({ isDuringShutdown }) => isDuringShutdown || !this.hasCleanExit);
  }
}
