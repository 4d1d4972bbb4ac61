/**
 * Checks that any node that serves its part of a stripe, including a learner, holds a shard position of the group in
 * the epoch that it names, and that its segments match their checksums. parity-checker.ts verifies parity shards, and
 * decodability-checker.ts verifies that no rebuild depends on learners.
 */
import type { Group, GroupMember } from '../../../../src/core/cluster/map/cluster-map.js';
import type { DataMessage } from '../../../../src/core/replication/messages.js';
import { hashBytes } from '../../../../src/core/store/segments/byte-hash.js';

export interface ShardCheckerDeps {
  /** The group as it was in an epoch. */
  inEpoch(group: number, epoch: number): Group | undefined;
  /** Whether bits have flipped in segments in this run. Until that is detected, the segments are sent as they are. */
  mayBeCorrupt(): boolean;
  fail(invariant: string, details: string): void;
}

export class ShardChecker {
  rangeReplies = 0;
  private readonly deps: ShardCheckerDeps;
  private count = 0;

  constructor(deps: ShardCheckerDeps) {
    this.deps = deps;
  }

  /** The number of non-empty replies to rebuild requests. */
  get replies(): number {
    return this.count;
  }

  onDelivery(from: GroupMember, messages: readonly DataMessage[]): void {
    for (const message of messages) {
      if (message.type === 'range-reply') this.rangeReplies++;
      if (message.type !== 'shard-reply' || (message.parity === null && message.data.length === 0)) continue;
      this.count++;
      const { group, epoch } = message;
      const wrong = message.data.find(({ bytes, checksum }) => hashBytes(bytes, bytes.length, 0) !== checksum);
      if (wrong !== undefined && !this.deps.mayBeCorrupt()) {
        const what = `${from.nodeId}, group ${group}, position ${wrong.position}`;
        this.deps.fail('a segment that is given is the one that was sealed', what);
      }
      if (this.deps.inEpoch(group, epoch)?.holders.includes(from.nodeId) === true) continue;
      this.deps.fail('only holders give shards', `${from.nodeId} gave what it has of group ${group} in ${epoch}`);
    }
  }
}
