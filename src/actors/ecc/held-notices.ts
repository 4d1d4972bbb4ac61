/**
 * Holds each commit notice until the node sends its peer another message, so that both share a frame
 * (docs/internals/replication.md, I155 b).
 */
import type { NodeId } from '../../base/ids.js';
import { LIMITS } from '../../base/limits.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import type { PartitionName } from '../../core/cluster/map/cluster-map.js';
import type { CommitNotice, DataMessage } from '../../core/replication/messages.js';
import type { DataLinks } from './ports.js';

/** After this time the notices for a peer are sent by themselves. */
const MAX_HOLD_MS = 250;

interface Held {
  /** When the first of the notices was held. */
  readonly sinceMs: number;
  /** The newest notice of each partition. */
  readonly notices: Map<number, CommitNotice>;
}

export class HeldNotices {
  private readonly links: Pick<DataLinks, 'send'>;
  private readonly clock: Pick<Scheduler, 'nowMs'>;
  private readonly byPeer = new Map<NodeId, Held>();

  constructor(links: Pick<DataLinks, 'send'>, clock: Pick<Scheduler, 'nowMs'>) {
    this.links = links;
    this.clock = clock;
  }

  /** Sends any message of a group. */
  send(to: NodeId, message: DataMessage): void {
    let held = this.byPeer.get(to);
    if (message.type === 'commit-notice') {
      if (held === undefined) this.byPeer.set(to, (held = { sinceMs: this.clock.nowMs(), notices: new Map() }));
      held.notices.set(keyOf(message), message);
      return;
    }
    if (held !== undefined) {
      if (message.type === 'append') held.notices.delete(keyOf(message));
      this.release(to, held);
    }
    this.links.send(to, message);
  }

  /** Sends the notices that have found no other message. Call it periodically. */
  sendOverdue(): void {
    const nowMs = this.clock.nowMs();
    for (const [to, held] of this.byPeer) if (nowMs - held.sinceMs >= MAX_HOLD_MS) this.release(to, held);
  }

  private release(to: NodeId, { notices }: Held): void {
    this.byPeer.delete(to);
    for (const notice of notices.values()) this.links.send(to, notice);
  }
}

function keyOf({ group, position }: PartitionName): number {
  return group * LIMITS.maxDataPositions + position;
}
