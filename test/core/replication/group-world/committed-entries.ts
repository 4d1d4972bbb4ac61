/**
 * Records every entry that any primary has considered committed, by position and index. Such an entry never changes,
 * and every member of the configuration in which it was committed has it (I6).
 */
import { assert } from '../../../../src/base/assert.js';
import { membersOf, type Group } from '../../../../src/core/cluster/map/cluster-map.js';
import type { GroupNode, GroupNodes } from './group-nodes.js';

export class CommittedEntries {
  private readonly nodes: GroupNodes;
  private readonly k: number;
  /** Bytes of the entries, by position and index. */
  private readonly committed = new Map<string, Uint8Array>();

  constructor(nodes: GroupNodes, k: number) {
    this.nodes = nodes;
    this.k = k;
  }

  /** @param group The group according to the primary's map. */
  onCommitted(position: number, index: number, primary: GroupNode, group: Group | undefined): void {
    const log = primary.replica?.state(position)?.log;
    for (let at = log?.firstIndex ?? 1; at <= index; at++) {
      const bytes = log?.entryAt(at)?.bytes;
      if (bytes === undefined) continue;
      const known = this.committed.get(`${position} ${at}`);
      if (known === undefined) this.committed.set(`${position} ${at}`, bytes.slice());
      else assert(Buffer.compare(known, bytes) === 0, `committed entry ${at} of position ${position} has changed`);
    }
    if (group !== undefined) this.checkHeld(position, index, group);
  }

  /** Checks I6: every live member of the configuration has the entry. */
  private checkHeld(position: number, index: number, group: Group): void {
    const committed = this.committed.get(`${position} ${index}`);
    if (committed === undefined) return;
    for (const member of membersOf(group, this.k, position)) {
      const state = this.nodes.findLive(member)?.replica?.state(position);
      if (state === undefined || state.appliedIndex >= index) continue;
      const held = state.log.entryAt(index)?.bytes;
      const isHeld = held !== undefined && Buffer.compare(held, committed) === 0;
      assert(isHeld, `${member.nodeId} lacks entry ${index} of position ${position}, which is committed`);
    }
  }
}
