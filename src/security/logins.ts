/**
 * Tells right passwords from wrong ones, without the node being busy with it. To check one takes 60 ms of a processor, and a program may open a
 * hundred connections at once: a password that was checked is remembered by a keyed hash, and whoever comes with it meanwhile waits for the same check.
 *
 * Whoever guesses waits longer each time, and few checks run at once, whoever asks. A program with an old password says the same one for ever: that is
 * no guess, and nobody beside it waits. Clients give a login up after two to five seconds, so no pause is as long.
 */
import { createHmac, randomBytes } from 'node:crypto';
import { DcacheError } from '../base/errors.js';
import type { Logger } from '../base/log.js';
import type { User } from '../cluster/users/users.js';
import type { Logins } from '../service/access.js';
import { checkPassword } from './passwords.js';

/** Threads of Node's pool are for files and names as well. */
const MAX_CHECKS = 2;
const MAX_WAITING = 1_000;
const MAX_REMEMBERED = 10_000;
/** Different wrong passwords before there is a pause. */
const FREE_GUESSES = 3;
/** Before the next one is looked at: doubled with each. */
const FIRST_PAUSE_MS = 100;
const LONGEST_PAUSE_MS = 1_000;
/** After so long without a wrong one, the pauses begin anew. */
const FORGIVEN_MS = 60_000;

interface Failures {
  /** Wrong passwords, the same again and again included. */
  times: number;
  guesses: number;
  lastGuessMs: number;
}

export interface LoginDeps {
  readonly logger: Logger;
  readonly nowMs: () => number;
  readonly pause: (ms: number) => Promise<void>;
  /** A wrong password, to be counted. */
  readonly onFailed: () => void;
}

export class PasswordLogins implements Logins {
  private readonly deps: LoginDeps;
  private readonly key = randomBytes(32);
  /** By the keyed hash of name and password: which of the user's passwords it is. */
  private readonly right = new Map<string, string>();
  /** In the same way: the passwords of the user that it is none of. */
  private readonly wrong = new Map<string, string>();
  private readonly inProgress = new Map<string, Promise<string | undefined>>();
  /** By address and name. */
  private readonly failures = new Map<string, Failures>();
  private running = 0;
  private readonly waiting: (() => void)[] = [];

  constructor(deps: LoginDeps) {
    this.deps = deps;
  }

  check(user: User | undefined, name: string, password: string, from: string): Promise<string | undefined> | string {
    const asked = createHmac('sha256', this.key).update(`${name}\0${password}`).digest('base64');
    const known = this.right.get(asked);
    if (known !== undefined && user !== undefined && this.stillHolds(user, known)) return known;
    const who = `${from} ${name}`;
    const valid = (user?.passwords ?? []).map(({ hash }) => nameOf(hash)).join(' ');
    if (this.wrong.get(asked) === valid) {
      this.onWrong(who, false);
      return Promise.resolve(undefined);
    }
    const begun = this.inProgress.get(asked);
    if (begun !== undefined) return begun;
    const check = this.compare(user, password, who)
      .then((proof) => {
        remember(proof === undefined ? this.wrong : this.right, asked, proof ?? valid);
        return proof;
      })
      .finally(() => this.inProgress.delete(asked));
    this.inProgress.set(asked, check);
    return check;
  }

  stillHolds({ passwords }: User, proof: string): boolean {
    return passwords.some(({ hash }) => nameOf(hash) === proof);
  }

  private async compare(user: User | undefined, password: string, who: string): Promise<string | undefined> {
    // Also those that pause first.
    if (this.inProgress.size >= MAX_WAITING) {
      throw new DcacheError('OVERLOADED', 'too many password checks are in progress; retry shortly');
    }
    await this.deps.pause(this.pauseOf(who));
    if (this.running >= MAX_CHECKS) await new Promise<void>((resolve) => this.waiting.push(resolve));
    this.running++;
    try {
      for (const one of user?.passwords ?? []) {
        if (await checkPassword(password, [one])) return nameOf(one.hash);
      }
      // Who asks does not learn from the time that it takes which users there are.
      if (user === undefined || user.passwords.length === 0) await checkPassword(password, []);
    } finally {
      this.running--;
      this.waiting.shift()?.();
    }
    this.onWrong(who, true);
    return undefined;
  }

  private pauseOf(who: string): number {
    const failures = this.failures.get(who);
    if (failures === undefined || failures.guesses < FREE_GUESSES) return 0;
    const sinceMs = this.deps.nowMs() - failures.lastGuessMs;
    if (sinceMs > FORGIVEN_MS) this.failures.delete(who);
    const pauseMs = Math.min(FIRST_PAUSE_MS * 2 ** (failures.guesses - FREE_GUESSES), LONGEST_PAUSE_MS);
    return Math.max(0, pauseMs - sinceMs);
  }

  private onWrong(who: string, isGuess: boolean): void {
    const { logger, nowMs, onFailed } = this.deps;
    const failures = this.failures.get(who) ?? { times: 0, guesses: 0, lastGuessMs: 0 };
    const times = failures.times + 1;
    const guess = isGuess ? { guesses: failures.guesses + 1, lastGuessMs: nowMs() } : {};
    remember(this.failures, who, { ...failures, ...guess, times });
    onFailed();
    const [from = '', user = ''] = who.split(' ');
    // The first, then every power of two: a program with an old password tries for ever.
    if (Number.isInteger(Math.log2(times))) logger.warn({ from, user, times }, 'authentication failed: wrong password');
  }
}

function nameOf(hash: Uint8Array): string {
  return Buffer.from(hash).toString('base64');
}

function remember<T>(map: Map<string, T>, name: string, value: T): void {
  map.delete(name);
  map.set(name, value);
  const [oldest] = map.keys();
  if (map.size > MAX_REMEMBERED && oldest !== undefined) map.delete(oldest);
}
