/**
 * Keeps a journal within its part of the disk (docs/internals/persistence.md, I171): it says which groups need a new
 * image, and whether writes may continue meanwhile.
 */
import type { DiskRoom } from '../../../core/replication/messages.js';
import type { ShardCache } from '../../../core/replication/paging/shard-cache.js';
import { type JournalBudget, planJournal } from './disk-budget.js';
import type { Journal } from './journal.js';
import type { PersistedGroup } from './persisted-group.js';
import type { DiskRules, ValueDisk } from './value-disk.js';

/** On a full disk, an image is replaced if it is this many times as large as its successor would be. */
const OUTGROWN_FACTOR = 1.25;
/** A group whose parity is on disk gets an image after as little as this share of the usual journal (I211 b). */
const MIN_JOURNAL_SHARE = 1 / 8;

export interface JournalRoomDeps {
  readonly cache: ShardCache;
  readonly disk: Pick<ValueDisk, 'space'>;
  readonly rules: DiskRules;
  heldBytes(): number;
  /** Returns about the size of that group's image. */
  bytesOf(group: number): number;
  /** Returns the size of that group's shards that are only on disk. */
  storedBytesOf(group: number): number;
}

export class JournalRoom {
  private readonly deps: JournalRoomDeps;
  private budget: JournalBudget;
  /** Whether images that are due or in progress, or a trim, will make room. */
  private mayMakeRoom = true;

  constructor(deps: JournalRoomDeps) {
    this.deps = deps;
    this.budget = { checkpointBytes: Infinity, allowedBytes: Infinity, fileBytes: deps.rules.fileBytes };
  }

  roomOf(journal: Journal): DiskRoom {
    if (!this.isExceededBy(journal)) return 'ample';
    return this.mayMakeRoom ? 'behind' : 'full';
  }

  /** @param writtenBytes The progress of the image that is being written. */
  plan(journal: Journal, groups: readonly PersistedGroup[], writtenBytes: number): void {
    const { deps } = this;
    const first = firstNeededFile(groups);
    let [largestGroupBytes, backlogBytes] = [0, 0];
    for (const { id, firstFile, next } of groups) {
      const bytes = deps.bytesOf(id);
      largestGroupBytes = Math.max(largestGroupBytes, bytes);
      if (firstFile !== first) continue;
      if (next === undefined) backlogBytes += bytes;
      else if (next.state === 'writing') backlogBytes += Math.max(0, bytes - writtenBytes);
    }
    const holdings = {
      heldBytes: deps.heldBytes(),
      storedBytes: deps.cache.diskBytes,
      largestGroupBytes,
      backlogBytes,
    };
    this.budget = planJournal(deps.disk.space, holdings, deps.rules);
    journal.fileBytes = this.budget.fileBytes;
    const isExceeded = this.isExceededBy(journal);
    if (isExceeded) journal.maybeEndFile();
    // The journal may exceed its allowance before the next plan, which then finds out.
    this.mayMakeRoom =
      !isExceeded ||
      journal.mayShrinkTo(first) ||
      groups.some((group) => group.next !== undefined || (group.logs.length > 0 && this.isDue(journal, group)));
  }

  /** Returns whether the group needs a new image, and that would fit. */
  isDue(journal: Journal, { id, firstFile, imageBytes }: PersistedGroup): boolean {
    if (firstFile === undefined) return this.fits(id);
    const { cache } = this.deps;
    const [bytes, storedBytes] = [this.deps.bytesOf(id), this.deps.storedBytesOf(id)];
    // Only a new image frees the slots of shards that are gone.
    if (cache.slots.bytesOfImage(id) > 2 * (bytes + storedBytes + cache.rules.cacheBytes)) return this.fits(id);
    const share = storedBytes === 0 ? 1 : Math.max(MIN_JOURNAL_SHARE, bytes / (bytes + storedBytes));
    const holdsFiles = firstFile < journal.file;
    const isExceeded = this.isExceededBy(journal);
    if (!isExceeded && !(holdsFiles && journal.bytesFrom(firstFile) > share * this.budget.checkpointBytes))
      return false;
    return this.fits(id) && (holdsFiles || imageBytes > OUTGROWN_FACTOR * bytes);
  }

  /** Returns whether there is space for a new image of the group. */
  fits(group: number): boolean {
    return this.deps.bytesOf(group) <= this.deps.disk.space.freeBytes;
  }

  private isExceededBy(journal: Journal): boolean {
    return journal.bytes > this.budget.allowedBytes;
  }
}

/** Returns the oldest file that one of the groups needs, or Infinity. */
export function firstNeededFile(groups: readonly PersistedGroup[]): number {
  return Math.min(...groups.map(({ firstFile, next }) => firstFile ?? next?.file ?? Infinity));
}
