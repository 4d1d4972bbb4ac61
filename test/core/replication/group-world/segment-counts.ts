/** Counts the segments that are sent to learners, and those that are skipped because the learner already has them. */
import type { GroupMember } from '../../../../src/core/cluster/map/cluster-map.js';
import type { DataMessage } from '../../../../src/core/replication/messages.js';

export class SegmentCounts {
  readonly counts = {
    sent: 0,
    /** Segments that learners had already, raw and folded. */
    keptRaw: 0,
    keptFolded: 0,
    /** The number of segments that were sent again to an incarnation that had already received them. */
    sentAgain: 0,
  };
  /** The received segments, by incarnation, position, number and checksum. */
  private readonly received = new Set<string>();

  onDelivered(to: GroupMember, message: DataMessage): void {
    if (message.type === 'transfer-segment') {
      const { position, image } = message;
      const name = `${to.incarnation} ${position} ${image.number} ${image.checksum}`;
      this.counts.sent++;
      if (this.received.has(name)) this.counts.sentAgain++;
      this.received.add(name);
    }
    if (message.type !== 'transfer-facts') return;
    if (message.records.length > 0) this.counts.keptFolded++;
    else this.counts.keptRaw++;
  }
}
