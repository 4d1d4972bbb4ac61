/**
 * This module verifies passwords without overloading the node. A check takes 60 ms of CPU time, and a client may open a
 * hundred connections at the same time. A checked password is therefore cached under a keyed hash, and concurrent
 * logins with it wait for the same check.
 *
 * Each wrong guess increases the backoff, and only a few checks run concurrently across all clients. A client with an
 * outdated password repeats the same one forever; that does not count as a guess and delays no other client. Clients
 * abandon a login after two to five seconds, so every backoff is shorter than that.
 */
import { createHmac, randomBytes } from 'node:crypto';
import { backoffDelayMs } from '../../base/backoff.js';
import { DcacheError } from '../../base/errors.js';
import type { Logger } from '../../base/log.js';
import type { User } from '../../core/cluster/users/users.js';
import type { Logins } from '../../service/access.js';
import { checkPassword } from './passwords.js';

/** The maximum number of concurrent checks. Node's thread pool is also needed for files and DNS. */
const MAX_CHECKS = 2;
const MAX_WAITING = 1_000;
const MAX_CACHED = 10_000;
/** The number of distinct wrong passwords allowed before the backoff starts. */
const FREE_GUESSES = 3;
/** The backoff before the next password is checked. It doubles with each guess. */
const BACKOFF = { initialDelayMs: 100, maxDelayMs: 1_000 };
/** The time without a wrong guess after which the backoff is reset. */
const BACKOFF_RESET_MS = 60_000;

interface Failures {
  /** The number of wrong passwords, including repeats of the same one. */
  times: number;
  guesses: number;
  lastGuessMs: number;
}

export interface LoginDeps {
  readonly logger: Logger;
  readonly nowMs: () => number;
  readonly pause: (ms: number) => Promise<void>;
  /** Called for each wrong password, so that it can be counted. */
  readonly onFailed: () => void;
}

export class PasswordLogins implements Logins {
  private readonly deps: LoginDeps;
  private readonly key = randomBytes(32);
  /** Which of the user's passwords matched, by the keyed hash of name and password. */
  private readonly right = new Map<string, string>();
  /** The user's passwords that failed to match, by the same keyed hash. */
  private readonly wrong = new Map<string, string>();
  private readonly inProgress = new Map<string, Promise<string | undefined>>();
  /** The failed logins by address and name. */
  private readonly failures = new Map<string, Failures>();
  private running = 0;
  private readonly waiting: (() => void)[] = [];

  constructor(deps: LoginDeps) {
    this.deps = deps;
  }

  check(user: User | undefined, name: string, password: string, from: string): Promise<string | undefined> | string {
    const credentialKey = createHmac('sha256', this.key).update(`${name}\0${password}`).digest('base64');
    const known = this.right.get(credentialKey);
    if (known !== undefined && user !== undefined && this.isStillValid(user, known)) return known;
    const clientKey = `${from} ${name}`;
    const valid = (user?.passwords ?? []).map(({ hash }) => nameOf(hash)).join(' ');
    if (this.wrong.get(credentialKey) === valid) {
      this.onWrongPassword(clientKey, false);
      return Promise.resolve(undefined);
    }
    const pending = this.inProgress.get(credentialKey);
    if (pending !== undefined) return pending;
    const check = this.compare(user, password, clientKey)
      .then((proof) => {
        putBounded(proof === undefined ? this.wrong : this.right, credentialKey, proof ?? valid);
        return proof;
      })
      .finally(() => this.inProgress.delete(credentialKey));
    this.inProgress.set(credentialKey, check);
    return check;
  }

  isStillValid({ passwords }: User, proof: string): boolean {
    return passwords.some(({ hash }) => nameOf(hash) === proof);
  }

  private async compare(user: User | undefined, password: string, clientKey: string): Promise<string | undefined> {
    // This includes logins that are being delayed.
    if (this.inProgress.size >= MAX_WAITING) {
      throw new DcacheError('OVERLOADED', 'too many password checks are in progress; retry shortly');
    }
    await this.deps.pause(this.backoffOf(clientKey));
    if (this.running >= MAX_CHECKS) await new Promise<void>((resolve) => this.waiting.push(resolve));
    this.running++;
    try {
      for (const one of user?.passwords ?? []) {
        if (await checkPassword(password, [one])) return nameOf(one.hash);
      }
      // A dummy check keeps the timing from revealing which users exist.
      if (user === undefined || user.passwords.length === 0) await checkPassword(password, []);
    } finally {
      this.running--;
      this.waiting.shift()?.();
    }
    this.onWrongPassword(clientKey, true);
    return undefined;
  }

  private backoffOf(clientKey: string): number {
    const failures = this.failures.get(clientKey);
    if (failures === undefined || failures.guesses < FREE_GUESSES) return 0;
    const sinceMs = this.deps.nowMs() - failures.lastGuessMs;
    if (sinceMs > BACKOFF_RESET_MS) this.failures.delete(clientKey);
    const pauseMs = backoffDelayMs(BACKOFF, failures.guesses - FREE_GUESSES);
    return Math.max(0, pauseMs - sinceMs);
  }

  private onWrongPassword(clientKey: string, isGuess: boolean): void {
    const { logger, nowMs, onFailed } = this.deps;
    const failures = this.failures.get(clientKey) ?? { times: 0, guesses: 0, lastGuessMs: 0 };
    const times = failures.times + 1;
    const guess = isGuess ? { guesses: failures.guesses + 1, lastGuessMs: nowMs() } : {};
    putBounded(this.failures, clientKey, { ...failures, ...guess, times });
    onFailed();
    const [from = '', user = ''] = clientKey.split(' ');
    // Only powers of two are logged, because a client with an old password retries indefinitely.
    if (Number.isInteger(Math.log2(times))) logger.warn({ from, user, times }, 'authentication failed: wrong password');
  }
}

function nameOf(hash: Uint8Array): string {
  return Buffer.from(hash).toString('base64');
}

function putBounded<T>(map: Map<string, T>, name: string, value: T): void {
  map.delete(name);
  map.set(name, value);
  const [oldest] = map.keys();
  if (map.size > MAX_CACHED && oldest !== undefined) map.delete(oldest);
}
