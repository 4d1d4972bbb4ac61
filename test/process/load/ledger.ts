/**
 * Tracks the replies that writers received, and hence what readers may see. Every key has one writer, whose values are
 * numbered in increasing order, so linearizability reduces to two inequalities per read. The value is no older than any
 * that was acknowledged or read before the read began, and no newer than the last one sent when it ended. After an
 * unknown outcome the key is no longer written, so that a late effect cannot hide the loss of a later write.
 */

interface Account {
  /** The number of the newest write that was sent. */
  sent: number;
  /** The number of the newest write that was acknowledged or read. It is at most `sent`, and never decreases. */
  settled: number;
  /** The numbers of the writes that were definitely not applied, which no read may return. */
  readonly refused: Set<number>;
  /** Whether writing has stopped, because the outcome of the last write is unknown. */
  isClosed: boolean;
}

const FILLER = 'abcdefghijklmnopqrstuvwxyz'.repeat(60);

export class Ledger {
  /** Descriptions of the violations. */
  readonly violations: string[] = [];
  /** Writes that were acknowledged. */
  acknowledged = 0;
  private readonly accounts = new Map<string, Account>();

  get keys(): string[] {
    return [...this.accounts.keys()];
  }

  /**
   * Starts a write.
   * @returns Its number, or undefined if the key is closed.
   */
  send(key: string): number | undefined {
    const account = this.accountOf(key);
    return account.isClosed ? undefined : ++account.sent;
  }

  onAcknowledged(key: string, number: number): void {
    const account = this.accountOf(key);
    account.settled = Math.max(account.settled, number);
    this.acknowledged++;
  }

  onRefused(key: string, number: number): void {
    this.accountOf(key).refused.add(number);
  }

  onUnknown(key: string): void {
    this.accountOf(key).isClosed = true;
  }

  /**
   * Starts a read.
   * @returns The function to call with the result.
   */
  read(key: string): (value: string | undefined) => void {
    const account = this.accountOf(key);
    const minimum = account.settled;
    return (value) => {
      const problem = violationOf(key, value, minimum, account);
      if (problem === undefined) account.settled = Math.max(account.settled, numberIn(value));
      else this.violations.push(`${key}: ${problem}`);
    };
  }

  private accountOf(key: string): Account {
    const known = this.accounts.get(key);
    if (known !== undefined) return known;
    const account: Account = { sent: 0, settled: 0, refused: new Set(), isClosed: false };
    this.accounts.set(key, account);
    return account;
  }
}

/** Returns the value that write `number` gives to a key. Values differ in length and content. */
export function valueOf(key: string, number: number): string {
  return `${number} ${key} ${FILLER.slice(number % 26, (number * 131) % FILLER.length)}`;
}

function numberIn(value: string | undefined): number {
  return value === undefined ? 0 : Number.parseInt(value, 10);
}

/** Returns the violation, or undefined if the read is valid. */
function violationOf(key: string, value: string | undefined, minimum: number, account: Account): string | undefined {
  const number = numberIn(value);
  if (value !== undefined && value !== valueOf(key, number)) return `somebody else's bytes: ${value.slice(0, 60)}`;
  if (number < minimum) return `write ${minimum} was acknowledged or read before, and then ${number} was read`;
  if (number > account.sent) return `write ${number} was read before it was sent`;
  if (account.refused.has(number)) return `write ${number} was definitely not done, and was read`;
  return undefined;
}
