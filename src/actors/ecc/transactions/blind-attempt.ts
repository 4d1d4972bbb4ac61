/**
 * Runs an attempt of programs that only replace keys, as MSET and DEL do (docs/internals/transactions.md, I158). Their
 * effects do not depend on what the keys hold, so each partition but home locks and prepares in one message.
 */
import { EMPTY_BYTES } from '../../../base/bytes.js';
import { DcacheError, isFatalFailure } from '../../../base/errors.js';
import type { ScriptReply } from '../../../core/store/scripts.js';
import type { ScriptedTransaction } from '../../../protocol/programs.js';
import type { KeySnapshot } from '../../locked-keys/key-snapshots.js';
import { Conflict } from '../../staged/key-source.js';
import { Attempt, type AttemptDeps, needsIntent, type Part, settleAll } from './attempt.js';
import type { BlindChoice } from './blind-choice.js';

/** Stands for any key that exists, since a delete asks nothing else. */
const SOME_VALUE: KeySnapshot = {
  version: 1,
  expiresAtMs: null,
  valueBytes: 0,
  of: undefined,
  fieldCount: 0,
  consumers: 0,
  content: EMPTY_BYTES,
  isWhole: true,
};

export interface BlindAttemptDeps extends AttemptDeps {
  readonly choice: BlindChoice;
  /** Whether a reply depends on which keys exist, so that it is known only after the votes. */
  readonly findsKeys: boolean;
}

export class BlindAttempt extends Attempt<BlindAttemptDeps> {
  get findsKeys(): boolean {
    return this.deps.findsKeys;
  }

  /** The programs run as if the keys outside home were missing. */
  protected override lockAll(): Promise<void> {
    return Promise.resolve();
  }

  /** @throws Conflict for any failure, which the next attempt meets again if it matters. */
  override async prepare(): Promise<void> {
    if (!this.hasWrites) throw new Conflict();
    const voters = [...this.parts.values()].filter((part) => part !== this.home && needsIntent(part));
    try {
      await settleAll(voters.map((part) => this.vote(part)));
      this.deps.choice.onVotes(true);
    } catch (error) {
      this.deps.choice.onVotes(false);
      const mayRetry = error instanceof DcacheError && error.code !== 'INTERNAL' && !isFatalFailure(error);
      throw mayRetry ? new Conflict() : error;
    }
  }

  /** Returns the answers for the keys that the votes have found. */
  answersAfterVotes(requests: readonly ScriptedTransaction[]): readonly ScriptReply[] {
    this.keys.isRunInvalid = false;
    return this.run(requests, this.deps.wallMs()).answers;
  }

  private async vote(part: Part): Promise<void> {
    const { id, ageMs, homeKey, findsKeys } = this.deps;
    const token = { epoch: 0, serial: this.numberOf(part.key) };
    part.isOpen = true;
    const { body } = await this.ask(part, { type: 'replace', id, token, ageMs, homeKey, findsKeys, effects: part });
    if (findsKeys) for (const { key } of part.writes) if (body.uint8() === 1) this.keys.onFound(key, SOME_VALUE);
  }
}
