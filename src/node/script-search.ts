/**
 * Looks for scripts at the other nodes: a client that has loaded one at a node, and is connected to another one next, need not notice. So there is
 * no list of scripts that the nodes would have to agree on.
 */
import type { DataPlane } from '../actors/data/data-plane.js';
import { findScript } from '../grpc/cluster-client.js';
import type { Dialer } from '../security/dialer.js';

const TIMEOUT_MS = 700;
/** What no node has known is not asked for again so soon. */
const FORGET_MISS_MS = 1_000;
/** Scripts that are looked for at a time; of more nobody is asked. */
const MOST_SEARCHES = 64;

export class ScriptSearch {
  private readonly nodeId: string;
  private readonly plane: Pick<DataPlane, 'currentView'>;
  private readonly dialer: Dialer;
  /** By digest: those under way, and for a while those that have found nothing. */
  private readonly searches = new Map<string, Promise<Uint8Array | undefined>>();

  constructor(nodeId: string, plane: Pick<DataPlane, 'currentView'>, dialer: Dialer) {
    this.nodeId = nodeId;
    this.plane = plane;
    this.dialer = dialer;
  }

  /** Resolves with its text; undefined: no node that answers knows it. */
  readonly find = (digest: string): Promise<Uint8Array | undefined> => {
    const known = this.searches.get(digest);
    if (known !== undefined) return known;
    if (this.searches.size >= MOST_SEARCHES) return Promise.resolve(undefined);
    const search = this.ask(digest);
    this.searches.set(digest, search);
    void search.then((text) => {
      const forget = (): void => void this.searches.delete(digest);
      if (text === undefined) setTimeout(forget, FORGET_MISS_MS).unref();
      else forget();
    });
    return search;
  };

  private async ask(digest: string): Promise<Uint8Array | undefined> {
    const members = this.plane.currentView?.members ?? [];
    const others = members.filter(({ nodeId, clientAddress }) => nodeId !== this.nodeId && clientAddress !== '');
    const answers = others.map(async ({ clientAddress }) => {
      const text = await findScript(clientAddress, digest, TIMEOUT_MS, this.dialer);
      // Promise.any takes the first that has it.
      if (text === undefined) throw new Error(`${clientAddress} does not know it`);
      return text;
    });
    try {
      return await Promise.any(answers);
    } catch {
      // Nodes that are down or older are as those that do not know it: the client is told to send the script.
      return undefined;
    }
  }
}
