/**
 * Gives each node of an integration test its own clock, using a library that is preloaded before the C library. Linux
 * only.
 */
import { execFileSync } from 'node:child_process';
import { closeSync, constants, openSync, writeSync } from 'node:fs';
import { join } from 'node:path';

export class NodeClocks {
  private readonly folder: string;

  /** Compiles the library. @param folder of the scenario */
  constructor(folder: string) {
    this.folder = folder;
    const source = join(import.meta.dirname, 'node-clocks.cc');
    execFileSync('c++', ['-O1', '-shared', '-fPIC', '-o', this.library, source]);
  }

  private get library(): string {
    return join(this.folder, 'node-clocks.so');
  }

  /** The environment with which the node is started. Its clocks are right at first. */
  environmentOf(nodeId: string): Readonly<Record<string, string>> {
    this.set(nodeId, {});
    return { LD_PRELOAD: this.library, NODE_CLOCKS: this.fileOf(nodeId) };
  }

  /** How far the clocks of a node are ahead of the machine's from now on. */
  set(
    nodeId: string,
    { wallMs = 0, monotonicMs = 0 }: { readonly wallMs?: number; readonly monotonicMs?: number },
  ): void {
    const nanoseconds = [wallMs, monotonicMs].map((ms) => BigInt(Math.round(ms * 1e6)));
    // In place, since the node has the file mapped.
    const file = openSync(this.fileOf(nodeId), constants.O_CREAT | constants.O_RDWR);
    writeSync(file, new BigInt64Array(nanoseconds), 0, undefined, 0);
    closeSync(file);
  }

  private fileOf(nodeId: string): string {
    return join(this.folder, `clocks-of-${nodeId}`);
  }
}
