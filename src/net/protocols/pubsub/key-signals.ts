/**
 * This module uses the Pub/Sub links between nodes to wake clients that are blocked on keys (service/waiting), and to
 * invalidate keys that clients cache (service/tracking).
 */
import { DcacheError } from '../../../base/errors.js';
import { eventLoopScheduler } from '../../../base/scheduling/scheduler.js';
import { detach, rethrow } from '../../../base/scheduling/detach.js';
import type { KeyWatch } from '../../../core/store/watch/key-watch.js';
import type { Probe } from '../../../service/peer-timeout.js';
import type { TopologyUpdates } from '../../../service/topology.js';
import { Interest, type Invalidate } from '../../../service/tracking/interest.js';
import type { InterestChange } from '../../../protocol/key-signals.js';
import { TrackedKeys } from '../../../service/tracking/tracked-keys.js';
import { WaitQueues } from '../../../service/waiting/wait-queues.js';
import { Waits } from '../../../service/waiting/waits.js';
import type { Link } from '../../link/link.js';
import type { LinkPool } from '../../link/link-pool.js';
import type { PeerLink } from './peer-link.js';
import { type Answer, type PubSubRequest, NOTHING } from './pubsub-requests.js';
import type { SendWindow } from './send-window.js';

/** The approximate heap size of an invalidated key without its bytes. */
const KEY_BYTES = 256;
const PROBE_SELF: Probe = () => Promise.resolve(true);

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
  readonly queues: WaitQueues;
  private readonly watch: KeyWatch;
  private readonly links: LinkPool<PeerLink>;
  private readonly window: SendWindow;

  constructor({ topology, ownAddress, watch }: KeySignalsDeps, links: LinkPool<PeerLink>, window: SendWindow) {
    this.window = window;
    this.watch = watch;
    this.links = links;
    this.queues = new WaitQueues(watch, eventLoopScheduler);
    const invalidate: Invalidate = (keys) => window.count(sizeOf(keys), this.tracked.onChanged(keys));
    const interest = new Interest(watch, eventLoopScheduler, invalidate, PROBE_SELF);
    const announce = async (address: string, change: InterestChange): Promise<boolean> => {
      if (address !== ownAddress) return address !== '' && (await this.links.to(address)?.ask(change)) !== undefined;
      interest.change(change);
      return true;
    };
    this.tracked = new TrackedKeys({ topology, announce, scheduler: eventLoopScheduler });
    const own = this.queues.open(PROBE_SELF);
    this.waits = new Waits({
      topology,
      queueLinkTo: (address) => (address === ownAddress ? own : address === '' ? undefined : this.links.to(address)),
      scheduler: eventLoopScheduler,
    });
  }

  /** @param link The link on which the node at the address `from` sends its requests. */
  respondTo(from: string, link: Link): KeyResponder {
    const probe: Probe = async () => (await this.links.to(from)?.probe()) === true;
    const owner = this.queues.open(probe);
    const invalidate: Invalidate = async (names) => {
      const peer = this.links.to(from);
      const delivered = peer?.ask({ type: 'changed', names });
      if (peer && delivered) detach(this.window.count(sizeOf(names), peer.unlessSilent(delivered)), rethrow);
      // That node detects missed signals when its own link closes.
      const notified = Promise.resolve(delivered).then((answer) => answer ?? link.close());
      if (peer?.isExcluded !== true) await notified;
    };
    const interest = new Interest(this.watch, eventLoopScheduler, invalidate, probe);
    const answer: KeyResponder['answer'] = (request) => {
      switch (request.type) {
        case 'turn':
          return owner
            .untilWoken(request.ticket)
            .then((outcome) => ({ numbers: [Number(outcome !== 'left'), Number(outcome === 'present')], names: [] }));
        case 'reposition':
          owner.reposition(request.positions);
          return NOTHING;
        case 'leave':
          owner.leave(request.number);
          return NOTHING;
        case 'track':
        case 'untrack':
        case 'prefixes':
          interest.change(request);
          return NOTHING;
        case 'changed':
          return this.tracked.onChanged(request.names).then(() => NOTHING);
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

function sizeOf(keys: readonly Uint8Array[]): number {
  return keys.reduce((bytes, key) => bytes + KEY_BYTES + key.length, 0);
}
