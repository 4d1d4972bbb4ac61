/**
 * Checks I10: after any loss of members that leaves k in sync, every sealed segment can be rebuilt from the survivors.
 * It inspects only quiescent groups, since a rebuild may have to wait for work in flight, and tries all sets of k
 * members by brute force. stripe-checker.ts covers the stripes whose plugs are in flight.
 */
import { codeOf, type Group, kOf, primaryOf, sameMember } from '../../../../src/core/cluster/map/cluster-map.js';
import { setOf } from '../../../../src/core/erasure/erasure-code.js';
import type { ParityShard } from '../../../../src/core/erasure/erasure-codec.js';
import type { SegmentListing } from '../../../../src/core/replication/messages.js';
import { hashBytes } from '../../../../src/core/store/segments/byte-hash.js';
import type { SegmentLayout } from '../../../../src/core/store/segments/layout.js';
import { codecOf } from '../codecs.js';
import { processOf, survivorsOf, type EccCluster } from '../ecc-cluster.js';
import type { EccProcess } from '../ecc-process.js';
import type { Flips } from '../flips.js';
import type { SegmentFlips } from '../segment-flips.js';

export interface DecodabilityCheckerDeps {
  readonly cluster: EccCluster;
  readonly layout: SegmentLayout;
  readonly flips: Flips;
  readonly segmentFlips: SegmentFlips;
  /** Whether the node counts as one of the m failures, because a bit that was flipped in it is not repaired yet. */
  readonly hasFlippedBits: (host: string) => boolean;
  /** False while a group may lack segments, after a declared loss. */
  readonly isStrict: (group: Group) => boolean;
}

export class DecodabilityChecker {
  private readonly cluster: EccCluster;
  private readonly layout: SegmentLayout;
  private readonly flips: Flips;
  private readonly segmentFlips: SegmentFlips;
  private readonly hasFlippedBits: (host: string) => boolean;
  private readonly isStrict: (group: Group) => boolean;
  private rebuilt = 0;
  /** Receives the findings. If it is undefined, a finding is a violation. */
  private onGap: ((what: string) => void) | undefined;

  constructor({ cluster, layout, flips, segmentFlips, hasFlippedBits, isStrict }: DecodabilityCheckerDeps) {
    this.hasFlippedBits = hasFlippedBits;
    this.isStrict = isStrict;
    this.cluster = cluster;
    this.flips = flips;
    this.segmentFlips = segmentFlips;
    this.layout = layout;
  }

  /** Segments that were rebuilt. */
  get rebuilds(): number {
    return this.rebuilt;
  }

  /** @param pick Selects some or all of the sets of survivors. */
  check(pick: (sets: readonly (readonly EccProcess[])[]) => readonly (readonly EccProcess[])[]): void {
    for (const group of this.cluster.map.groups) {
      const members = this.liveMembers(group);
      if (!this.isStrict(group) || members.length < kOf(group) || this.pendingWork(group) !== undefined) continue;
      for (const survivors of pick(subsets(members, kOf(group)))) this.checkSurvivors(group, survivors);
    }
  }

  /** The first segment of the group that cannot be rebuilt from some k of its members; undefined when all can. */
  gap(group: Group): string | undefined {
    let found: string | undefined;
    this.onGap = (what) => (found ??= what);
    try {
      for (const survivors of subsets(this.liveMembers(group), kOf(group))) {
        if (found === undefined) this.checkSurvivors(group, survivors);
      }
    } finally {
      this.onGap = undefined;
    }
    return found;
  }

  /**
   * Returns why the group is not quiescent: a member has another configuration, or has not applied all that its primary
   * has.
   */
  pendingWork(group: Group): string | undefined {
    const { id, epoch } = group;
    const members = this.liveMembers(group);
    const behind = members.find(({ replicas }) => replicas.get(id)?.epoch !== epoch);
    if (behind !== undefined) return `${behind.host} has not applied epoch ${epoch}`;
    for (let position = 0; position < kOf(group); position++) {
      const primary = primaryOf(group, position);
      const leading = members.find(({ self }) => primary !== undefined && sameMember(self, primary));
      const index = leading?.replicas.get(id)?.primary(position)?.lastIndex;
      for (const proc of members) {
        // Later entries in a replica's log are from an earlier primary, and the next Append drops them.
        const applied = proc.state(id, position)?.appliedIndex;
        if (applied !== undefined && applied !== index) return `${proc.host} has applied ${applied} of ${index}`;
      }
    }
    return undefined;
  }

  private liveMembers(group: Group): readonly EccProcess[] {
    return survivorsOf(this.cluster, group).flatMap((member) => processOf(this.cluster, member) ?? []);
  }

  private checkSurvivors(group: Group, survivors: readonly EccProcess[]): void {
    for (let position = 0; position < kOf(group); position++) {
      const witness = survivors.find((proc) => proc.state(group.id, position) !== undefined);
      if (witness === undefined) {
        this.fail(group, survivors, `no node holds anything of position ${position}`);
        continue;
      }
      const listings = witness.state(group.id, position)?.store.sealedListings() ?? [];
      for (const listing of listings) this.checkSegment(group, survivors, position, listing);
    }
  }

  private checkSegment(
    group: Group,
    survivors: readonly EccProcess[],
    position: number,
    { number, checksum }: SegmentListing,
  ): void {
    const { k, m } = codeOf(group);
    const codec = codecOf(k, m);
    if (survivors.some((proc) => this.hasFlip(proc, group.id, number))) return; // counts against m until it is repaired
    if (this.isDiscarded(group, position, { number, checksum })) return;
    const sizeBytes = this.layout.sizeBytes(number);
    const data = Array.from({ length: k }, (_, d) => this.rawSegment(group.id, survivors, d, number, sizeBytes));
    this.rebuilt++;
    const local = data[position];
    const target = local ?? new Uint8Array(sizeBytes);
    if (local === null) {
      const parities = survivors.flatMap((proc) => shardOf(proc, group.id, number));
      const wanted = [{ shard: { type: 'data', position }, target }] as const;
      const contents = parities.map(({ index, contributions }) => ({ index, contributions }));
      const known = setOf(data.flatMap((bytes, d) => (bytes === null ? [] : [d])));
      if (!codec.determines({ known, parities: contents, wanted: [{ type: 'data', position }] })) {
        this.fail(group, survivors, `segment ${number} of position ${position} is not determined`);
        return;
      }
      codec.rebuild({ data, parities, wanted });
    }
    const length = this.lengthOf(group.id, survivors, position, number);
    if (hashBytes(target, length, 0) !== checksum) {
      this.fail(group, survivors, `segment ${number} of position ${position} is rebuilt wrong`);
    }
  }

  /** I147 f: a segment that a member has discarded need not be decodable, provided that it is empty on all members. */
  private isDiscarded(group: Group, position: number, { number, checksum }: SegmentListing): boolean {
    const members = this.liveMembers(group);
    const hasDiscarded = ({ replicas }: EccProcess): boolean =>
      replicas.get(group.id)?.parity?.discarded.checksumOf(position, number) === checksum;
    const isEmptyAt = (proc: EccProcess): boolean =>
      (proc.state(group.id, position)?.store.table.maybe(number)?.liveBytes ?? 0) === 0;
    return members.some(hasDiscarded) && members.every(isEmptyAt);
  }

  private hasFlip(proc: EccProcess, group: number, number: number): boolean {
    const parity = proc.replicas.get(group)?.parity;
    if (this.segmentFlips.isIn(proc, group, number)) return true;
    if (parity === undefined) return false;
    // I156 d: a holder that has detected a damaged delta has reset the shard, and owes the stripe's segments.
    if (this.hasFlippedBits(proc.host) && parity.owedAt(number).length > 0) return true;
    return this.flips.of(parity, number) !== undefined;
  }

  private lengthOf(group: number, survivors: readonly EccProcess[], position: number, number: number): number {
    for (const proc of survivors) {
      const segment = proc.state(group, position)?.store.table.maybe(number);
      if (segment !== undefined) return segment.length;
    }
    return 0;
  }

  /**
   * Returns any survivor's raw bytes of a sealed segment, padded to the size of its shard, or null if there are none.
   */
  private rawSegment(
    group: number,
    survivors: readonly EccProcess[],
    position: number,
    number: number,
    sizeBytes: number,
  ): Uint8Array | null {
    for (const proc of survivors) {
      const segment = proc.state(group, position)?.store.table.maybe(number);
      if (segment?.state !== 'sealed' || !segment.isRaw) continue;
      const shard = new Uint8Array(sizeBytes);
      shard.set(segment.bytes.subarray(0, segment.length));
      return shard;
    }
    return null;
  }

  private fail({ id, epoch }: Group, survivors: readonly EccProcess[], what: string): void {
    const hosts = survivors.map(({ host }) => host).join(', ');
    if (this.onGap !== undefined) return this.onGap(`from ${hosts}: ${what}`);
    this.cluster.fail(
      'I10: every sealed segment can be rebuilt',
      `group ${id}, epoch ${epoch}, from ${hosts}: ${what}`,
    );
  }
}

function shardOf(proc: EccProcess, group: number, number: number): ParityShard[] {
  const parity = proc.replicas.get(group)?.parity;
  const bytes = proc.shardOf(group, number);
  if (parity === undefined || bytes === undefined) return [];
  const contributions = setOf(parity.contributions(number).map(({ position }) => position));
  return [{ index: parity.parityIndex, contributions, bytes }];
}

/** Returns all subsets of that size. */
export function subsets<T>(items: readonly T[], size: number): readonly (readonly T[])[] {
  if (size === 0) return [[]];
  return items.flatMap((item, i) => subsets(items.slice(i + 1), size - 1).map((rest) => [item, ...rest]));
}
