/**
 * Holds what the clients of one node share while they are blocked in equal commands (docs/internals/blocking.md,
 * I95): the registrations of waits that have timed out, and the check that their keys are empty.
 */

/** The waits that one check covers. It bounds the consumers that the check of a stream updates. */
const MAX_WAITS_PER_CHECK = 512;
/** If timeouts follow each other faster than round trips, every wake-up finds an outdated position. */
const MAX_DECLINES = 4;
const DECLINE_WINDOW_MS = 1_000;

export class WaitPool<Registration extends { readonly member: string }> {
  readonly name: string;
  readonly registrations = new Set<Registration>();
  /** The registrations without a client, by member. No set is empty. */
  private readonly spares = new Map<string, Set<Registration>>();
  /** The registrations whose client has made no attempt, each with the number of that wait. */
  private readonly unchecked = new Map<Registration, number>();
  private waitCount = 0;
  private check: Promise<boolean> | undefined;
  /** The wake-ups that have been declined in a row, by the index of the key. */
  private readonly declines = new Map<number, { readonly count: number; readonly atMs: number }>();

  constructor(name: string) {
    this.name = name;
  }

  get allSpares(): readonly Registration[] {
    return [...this.spares.values()].flatMap((spares) => [...spares]);
  }

  addSpare(registration: Registration): void {
    const { member } = registration;
    this.spares.set(member, (this.spares.get(member) ?? new Set()).add(registration));
  }

  takeSpare(member: string): Registration | undefined {
    const [spare] = this.spares.get(member) ?? [];
    if (spare === undefined) return undefined;
    this.removeSpare(spare);
    this.unchecked.set(spare, ++this.waitCount);
    return spare;
  }

  remove(registration: Registration): void {
    this.removeSpare(registration);
    this.unchecked.delete(registration);
    this.registrations.delete(registration);
  }

  /**
   * Resolves once a check that began after the registration's wait has found the keys empty, or `run` has ended.
   * @param run Checks the keys on behalf of these members, and resolves with whether they are empty.
   */
  async untilChecked(registration: Registration, run: (members: string[]) => Promise<boolean>): Promise<void> {
    const { unchecked } = this;
    while (unchecked.has(registration) && this.check !== undefined) if (!(await this.check)) break;
    if (!unchecked.has(registration)) return;
    const covered = new Map([[registration, unchecked.get(registration)]]);
    for (const [other, number] of unchecked) if (covered.set(other, number).size === MAX_WAITS_PER_CHECK) break;
    const check = run([...covered.keys()].map(({ member }) => member)).then((isEmpty) => {
      if (this.check === check) this.check = undefined;
      for (const [each, number] of isEmpty ? covered : []) if (unchecked.get(each) === number) unchecked.delete(each);
      return isEmpty;
    });
    this.check = check;
    await check;
  }

  /** Returns whether a wake-up for the key with that index is declined. */
  declinesWakeUp(index: number, isOutdated: boolean, nowMs: number): boolean {
    const last = this.declines.get(index);
    const count = last !== undefined && nowMs - last.atMs < DECLINE_WINDOW_MS ? last.count + 1 : 1;
    const declines = isOutdated && count <= MAX_DECLINES;
    if (declines) this.declines.set(index, { count, atMs: nowMs });
    else this.declines.delete(index);
    return declines;
  }

  private removeSpare(registration: Registration): void {
    const spares = this.spares.get(registration.member);
    if (spares?.delete(registration) === true && spares.size === 0) this.spares.delete(registration.member);
  }
}
