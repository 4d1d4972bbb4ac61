/**
 * Decides whether a node tries blind attempts (blind-attempt.ts). A refused one costs about as much as a successful one saves, so they become
 * rare if most are refused. The choice affects only speed.
 */

/** The most attempts in a row that lock first because blind ones were refused. */
const MAX_SKIPPED = 63;

export class BlindChoice {
  private toSkip = 0;
  private penalty = 0;

  takeTurn(): boolean {
    if (this.toSkip === 0) return true;
    this.toSkip--;
    return false;
  }

  onVotes(areAllYes: boolean): void {
    if (areAllYes) this.penalty >>= 1;
    else [this.toSkip, this.penalty] = [this.penalty, Math.min(MAX_SKIPPED, 2 * this.penalty + 1)];
  }
}
