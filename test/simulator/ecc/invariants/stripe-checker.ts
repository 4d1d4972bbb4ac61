/**
 * Checks I10 as I156 states it, for a stripe whose plug is on its way. Any k members can decode the stripe once they have
 * applied their committed entries. They can at once if their parity shards record the same segments, and they have applied
 * what their primaries inherited. It compares
 * checksums, whose bytes the other checkers verify.
 */
import { codeOf, type Group, groupOf } from '../../../../src/core/cluster/map/cluster-map.js';
import { type NamedSegment, type OfferedParity, planRebuilds } from '../../../../src/core/recovery/rebuild-plan.js';
import { visitEntry } from '../../../../src/core/replication/codecs/entry-codec.js';
import type { GroupReplica } from '../../../../src/core/replication/group-replica.js';
import { codecOf } from '../codecs.js';
import { type EccCluster, processOf } from '../ecc-cluster.js';
import { subsets } from './decodability-checker.js';
import type { LogChecker } from './log-checker.js';

/** What one member has of a stripe. */
interface Holding {
  readonly host: string;
  readonly data: readonly NamedSegment[];
  readonly parity: { readonly now: OfferedParity; readonly committed: OfferedParity } | undefined;
}

export class StripeChecker {
  /** The number of checks at which parity shards recorded different versions of a segment. */
  disagreements = 0;
  private readonly cluster: EccCluster;
  private readonly logs: LogChecker;
  private readonly isStrict: (group: Group) => boolean;

  /** @param isStrict False while a group may lack segments, after a declared loss. */
  constructor(cluster: EccCluster, logs: LogChecker, isStrict: (group: Group) => boolean) {
    this.cluster = cluster;
    this.logs = logs;
    this.isStrict = isStrict;
  }

  check(id: number, number: number): void {
    const group = groupOf(this.cluster.map, id);
    if (group === undefined || !this.isStrict(group)) return;
    const holdings = group.inSync.flatMap((member) => {
      const replica = processOf(this.cluster, member)?.replicas.get(id);
      return (replica?.epoch === group.epoch && this.holdingOf(member.nodeId, group, replica, number)) || [];
    });
    const recorded = holdings.flatMap(({ parity }) => parity?.now.contributions ?? []);
    if (recorded.some((a) => recorded.some((b) => a.position === b.position && a.checksum !== b.checksum)))
      this.disagreements++;
    const isSettled = this.haveAllAppliedInherited(group);
    for (const survivors of subsets(holdings, codeOf(group).k)) {
      this.checkSurvivors(group, number, survivors, 'committed');
      const contents = survivors.flatMap(({ parity }) => (parity ? JSON.stringify(parity.now.contributions) : []));
      if (isSettled && new Set(contents).size === 1) this.checkSurvivors(group, number, survivors, 'now');
    }
  }

  /** A restarted primary has neither the predecessors nor the released segments of the entries that it has inherited. */
  private haveAllAppliedInherited({ id, inSync }: Group): boolean {
    const states = inSync
      .flatMap((member) => processOf(this.cluster, member)?.states() ?? [])
      .filter(({ group }) => group === id);
    return states.every(({ replica, position }) => {
      const inheritedIndex = replica.primary(position)?.['inheritedIndex'] ?? 0;
      return states.every((other) => other.position !== position || other.state.appliedIndex >= inheritedIndex);
    });
  }

  private checkSurvivors(group: Group, number: number, survivors: readonly Holding[], when: 'now' | 'committed'): void {
    const { k, m } = codeOf(group);
    const parities = survivors.flatMap(({ parity }) => parity?.[when] ?? []);
    const offers = { parities, data: survivors.flatMap(({ data }) => data) };
    for (const wanted of parities.flatMap(({ contributions }) => contributions)) {
      if (planRebuilds(wanted, offers, (pattern) => codecOf(k, m).determines(pattern)).next().done !== true) continue;
      const hosts = survivors.map(({ host }) => host).join(', ');
      this.cluster.fail(
        `I10: a stripe is decodable ${when === 'now' ? 'while its shards agree' : 'with the committed entries'}`,
        `group ${group.id}, from ${hosts}: segment ${number} of position ${wanted.position}`,
      );
    }
  }

  /** Returns undefined for a member that counts as failed, because it is damaged or has not taken over. */
  private holdingOf(host: string, group: Group, replica: GroupReplica, number: number): Holding | undefined {
    const { parity } = replica;
    const { k } = codeOf(group);
    if (parity === undefined) {
      const position = group.holders.findIndex((holder) => holder === host);
      const isDamaged = replica.state(position)?.store.table.maybe(number)?.isRaw === false;
      if (isDamaged || replica.primary(position)?.serving !== true) return undefined;
      return { host, data: replica.shardsOf(number).data, parity: undefined };
    }
    // A discarded segment is empty, but the other shards may still contain it (I147 f).
    if (parity.owedAt(number).length > 0 || parity.discarded.all().some((each) => each.number === number))
      return undefined;
    const contributions = parity.contributions(number);
    const committed = Array.from({ length: k }, (_, position) => {
      const now = contributions.find((each) => each.position === position)?.checksum;
      const checksum = this.committedChecksum(replica, group.id, position, number, now);
      return checksum === undefined ? [] : { position, checksum };
    }).flat();
    const index = parity.parityIndex;
    return {
      host,
      data: [],
      parity: { now: { index, contributions }, committed: { index, contributions: committed } },
    };
  }

  /** Returns the segment that a parity shard records once its holder has applied the committed entries of its own log. */
  private committedChecksum(
    replica: GroupReplica,
    group: number,
    position: number,
    number: number,
    now: number | undefined,
  ): number | undefined {
    const state = replica.state(position);
    if (state === undefined) return now;
    const last = Math.min(state.log.lastIndex, this.logs.lastCommittedOf(`${group}.${position}`));
    let checksum = now;
    const set = (segment: number, to: number | undefined): void => void (segment === number && (checksum = to));
    const remove = (segment: number): void => set(segment, undefined);
    for (let index = state.appliedIndex + 1; index <= last; index++)
      visitEntry(state.log.get(index).bytes, {
        seal: (segment, _length, sealed) => set(segment, sealed),
        plug: ({ target, successorChecksum }) => set(target, successorChecksum),
        release: remove,
        discard: remove,
        lose: remove,
      });
    return checksum;
  }
}
