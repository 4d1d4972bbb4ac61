/**
 * This module uses the Pub/Sub links between nodes to wake clients that are blocked on keys (service/waiting), and to
 * invalidate keys that clients cache (service/tracking).
 */
import { DcacheError } from '../../../base/errors.js';
import { eventLoopScheduler } from '../../../base/scheduling/scheduler.js';
import type { KeyWatch } from '../../../core/store/watch/key-watch.js';
import type { TopologyUpdates } from '../../../service/topology.js';
import { Interest, type InterestChange } from '../../../service/tracking/interest.js';
import { TrackedKeys } from '../../../service/tracking/tracked-keys.js';
import { WaitQueues } from '../../../service/waiting/wait-queues.js';
import { Waits } from '../../../service/waiting/waits.js';
import type { Link } from '../../link/link.js';
import type { LinkPool } from '../../link/link-pool.js';
import type { PeerLink } from './peer-link.js';
import { type Answer, type PubSubRequest, NOTHING } from './pubsub-requests.js';

export interface KeySignalsDeps {
  readonly topology: Pick<TopologyUpdates, 'current' | 'listen'>;
  /** The address of the client port, as the other nodes know it. */
  readonly ownAddress: string;
  readonly watch: KeyWatch;
}

/** Serves the requests that one other node sends about keys. */
export interface KeyResponder {
  answer(request: PubSubRequest): Answer | Promise<Answer>;
  close(): void;
}

export class KeySignals {
  /** This node's clients that are blocked on keys. */
  readonly waits: Waits;
  readonly tracked: TrackedKeys;
  /** The blocked clients of all nodes that wait for keys for which this node is primary. */
  private readonly queues: WaitQueues;
  private readonly watch: KeyWatch;
  private readonly links: LinkPool<PeerLink>;

  constructor({ topology, ownAddress, watch }: KeySignalsDeps, links: LinkPool<PeerLink>) {
    this.watch = watch;
    this.links = links;
    this.queues = new WaitQueues(watch, eventLoopScheduler);
    const interest = new Interest(watch, eventLoopScheduler, (keys) => Promise.resolve(this.tracked.onChanged(keys)));
    const announce = async (address: string, change: InterestChange): Promise<boolean> => {
      if (address !== ownAddress) return address !== '' && (await this.links.to(address)?.ask(change)) !== undefined;
      interest.change(change);
      return true;
    };
    this.tracked = new TrackedKeys({ topology, announce, scheduler: eventLoopScheduler });
    const own = this.queues.open();
    this.waits = new Waits({
      topology,
      queueLinkTo: (address) => (address === ownAddress ? own : address === '' ? undefined : this.links.to(address)),
      scheduler: eventLoopScheduler,
    });
  }

  /** @param link The link on which the node at the address `from` sends its requests. */
  respondTo(from: string, link: Link): KeyResponder {
    const owner = this.queues.open();
    const interest = new Interest(this.watch, eventLoopScheduler, async (names) => {
      // That node detects missed signals when its own link closes.
      if ((await this.links.to(from)?.ask({ type: 'changed', names })) === undefined) link.close();
    });
    const answer: KeyResponder['answer'] = (request) => {
      switch (request.type) {
        case 'turn':
          return owner
            .untilWoken(request.ticket)
            .then((outcome) => ({ numbers: [Number(outcome !== 'left'), Number(outcome === 'present')], names: [] }));
        case 'leave':
          owner.leave(request.number);
          return NOTHING;
        case 'track':
        case 'untrack':
        case 'prefixes':
          interest.change(request);
          return NOTHING;
        case 'changed':
          this.tracked.onChanged(request.names);
          return NOTHING;
        default:
          throw new DcacheError('INVALID_ARGUMENT', `a node does not serve ${request.type} for another node`);
      }
    };
    const close = (): void => {
      owner.close();
      interest.close();
    };
    return { answer, close };
  }
}
