/**
 * Decides how long a status report waits for another node. A busy node answers late, so the wait continues while the
 * control plane, which has a thread of its own, considers the node alive.
 */
import { DcacheError } from '../../base/errors.js';

const TIMEOUT_MS = 700;
/** The command line turns to another node after two seconds. */
const BUSY_TIMEOUT_MS = 1_500;

export class PeerQueries {
  private readonly isAlive: (nodeId: string) => boolean;
  /** The nodes whose last query timed out. A hung node may stay connected, and must not delay every report. */
  private readonly silent = new Set<string>();

  constructor(isAlive: (nodeId: string) => boolean) {
    this.isAlive = isAlive;
  }

  /** Resolves with undefined if the node is unreachable. */
  async ask<T>(
    { nodeId, clientAddress }: { readonly nodeId: string; readonly clientAddress: string },
    query: (address: string, timeoutMs: number) => Promise<T>,
  ): Promise<T | undefined> {
    if (clientAddress === '') return undefined;
    // An answer that comes too late for this report still ends the silence.
    const answer = query(clientAddress, this.isAlive(nodeId) ? BUSY_TIMEOUT_MS : TIMEOUT_MS).then(
      (value) => {
        this.silent.delete(nodeId);
        return value;
      },
      (error: unknown) => {
        if (!(error instanceof DcacheError)) throw error;
        if (error.code === 'DEADLINE_EXCEEDED') this.silent.add(nodeId);
        return undefined;
      },
    );
    let timer: NodeJS.Timeout | undefined;
    const givenUp = new Promise<undefined>((resolve) => {
      timer = setInterval(() => {
        if (this.silent.has(nodeId) || !this.isAlive(nodeId)) resolve(undefined);
      }, TIMEOUT_MS);
    });
    return Promise.race([answer, givenUp]).finally(() => clearInterval(timer));
  }
}
