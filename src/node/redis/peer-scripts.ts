/**
 * Finds and kills scripts on other nodes, so that it makes no difference to a client which node it asks. The nodes
 * therefore need no agreed list of scripts.
 */
import type { ScriptKind } from '../../core/store/scripts.js';
import { callNode } from '../../net/grpc/cluster-client.js';
import type { Dialer } from '../../net/security/dialer.js';
import type { TopologyUpdates } from '../../service/topology.js';
import { abandonWhen } from '../abandon.js';
import { detach, rethrow } from '../../base/scheduling/detach.js';

const TIMEOUT_MS = 700;
const KILL_TIMEOUT_MS = 2_000;
/** How long a script that no node had is remembered as missing. */
const MISS_TTL_MS = 1_000;
/** The maximum number of concurrent searches. Beyond it, no node is asked. */
const MAX_SEARCHES = 64;

export class PeerScripts {
  private readonly ownAddress: string;
  private readonly topology: Pick<TopologyUpdates, 'current'>;
  private readonly dialer: Dialer;
  private readonly isDown: (clientAddress: string) => boolean;
  /** The searches by digest: those in progress and, for a while, those that found nothing. */
  private readonly searches = new Map<string, Promise<Uint8Array | undefined>>();

  constructor(ownAddress: string, topology: PeerScripts['topology'], dialer: Dialer, isDown: PeerScripts['isDown']) {
    this.isDown = isDown;
    this.ownAddress = ownAddress;
    this.topology = topology;
    this.dialer = dialer;
  }

  /** Resolves with the script's source, or with undefined if no responding node has it. */
  readonly find = (digest: string): Promise<Uint8Array | undefined> => {
    const known = this.searches.get(digest);
    if (known !== undefined) return known;
    if (this.searches.size >= MAX_SEARCHES) return Promise.resolve(undefined);
    const search = this.ask(digest);
    this.searches.set(digest, search);
    detach(search, rethrow, (text) => {
      const evict = (): void => void this.searches.delete(digest);
      if (text === undefined) setTimeout(evict, MISS_TTL_MS).unref();
      else evict();
    });
    return search;
  };

  /** Resolves with whether any responding node has stopped a script. */
  readonly kill = async (kind: ScriptKind): Promise<boolean> => {
    const outcomes = await Promise.allSettled(
      this.addresses.map((address) =>
        abandonWhen(
          () => this.isDown(address),
          callNode(address, 'killScripts', { functions: kind === 'function' }, KILL_TIMEOUT_MS, this.dialer),
        ),
      ),
    );
    return outcomes.some((outcome) => outcome.status === 'fulfilled' && outcome.value?.killed === true);
  };

  private get addresses(): readonly string[] {
    return this.topology.current.nodes.filter((address) => address !== this.ownAddress);
  }

  private async ask(digest: string): Promise<Uint8Array | undefined> {
    const { excluded = [] } = this.topology.current;
    const asked = this.addresses.filter((address) => !excluded.includes(address));
    const answers = asked.map(async (clientAddress) => {
      const { text } = await callNode(clientAddress, 'findScript', { digest }, TIMEOUT_MS, this.dialer);
      // `Promise.any` skips rejections.
      if (text === undefined) throw new Error(`${clientAddress} does not have the script`);
      return text;
    });
    try {
      return await Promise.any(answers);
    } catch {
      // Nodes that are down, excluded or older count as not having the script, so the client gets NOSCRIPT.
      return undefined;
    }
  }
}
