/** Runs staged programs directly on a store, without the protocol that locks their keys. */
import { toLatin1 } from '../../../src/base/bytes.js';
import type { Paced } from '../../../src/base/paced.js';
import type { ReadKey, RemoteKeys } from '../../../src/core/store/overlay/overlay-key.js';
import { isWrite, type KeyRequest } from '../../../src/protocol/requests.js';
import type { StagedProgram, StagedResult } from '../../../src/core/store/scripts.js';
import { decodeReplies, encodeCommands } from '../../../src/redis/program/program.js';
import { withoutReports } from '../../../src/redis/requests/program-request.js';
import type { Protocol } from '../../../src/redis/resp/replies.js';
import { STAGED_LIMITS, type StagedLimits } from '../../../src/redis/scripts/staged-budget.js';
import { seededRandom } from '../../support/seeds.js';
import { type Call, EmptyCache, scripted } from './empty-cache.js';

export type Words = readonly (string | number | Uint8Array)[];

const bytesOf = (word: Words[number]): Uint8Array =>
  word instanceof Uint8Array ? word : Buffer.from(`${word}`, 'latin1');

export class StagedCache extends EmptyCache {
  remote: RemoteKeys = {
    random: seededRandom(),
    isGuessing: () => false,
    areColocated: () => false,
    skewOf: () => 0,
    consumersOf: () => 0,
  };
  read: ReadKey = (request) => this.store.read(request, this.nowMs);
  onPause: () => void = () => undefined;
  last: StagedResult | undefined;

  limit(limits: Partial<StagedLimits>): this {
    this.engine.stagedLimits = { ...STAGED_LIMITS, ...limits };
    return this;
  }

  openScript(text: string, call: Call = {}): StagedProgram {
    return this.engine.openStaged(scripted(text, { scope: {}, ...call }).script, (call.keys ?? []).map(bytesOf));
  }

  openList(keys: Words, commands: readonly Words[], protocol: Protocol = 2): StagedProgram {
    const program = encodeCommands({ watched: [], commands: commands.map((words) => words.map(bytesOf)), protocol });
    return this.engine.openStaged({ program, readsOnly: false }, keys.map(bytesOf));
  }

  start(program: StagedProgram): Paced<StagedResult> {
    return program.run(this.read, this.nowMs, this.remote);
  }

  script(text: string, call?: Call): string {
    return toLatin1(this.complete(this.openScript(text, call)));
  }

  /** Returns the encoded replies, or what replaces them. */
  list(keys: Words, commands: readonly Words[], protocol?: Protocol): readonly string[] | string {
    const replies = decodeReplies(this.complete(this.openList(keys, commands, protocol)));
    if (typeof replies === 'string') return replies;
    return 'refused' in replies ? toLatin1(replies.refused) : replies.map(toLatin1);
  }

  complete(program: StagedProgram): Uint8Array {
    const slices = this.start(program);
    let slice = slices.next();
    for (this.pauses = 0; slice.done !== true; slice = slices.next()) {
      this.pauses++;
      this.onPause();
    }
    program.release();
    this.last = slice.value;
    this.applyWrites(slice.value.writes);
    return withoutReports(slice.value.encodedReply);
  }

  applyWrites(writes: readonly KeyRequest[]): void {
    this.store.advanceTime(this.nowMs);
    for (const write of writes.flatMap(divided)) {
      const reply = isWrite(write) ? this.store.apply(write) : undefined;
      if (reply?.type === 'rejected') throw new Error(reply.message);
    }
  }
}

function divided(write: KeyRequest): readonly KeyRequest[] {
  if (write.type !== 'change-hash' || !('fields' in write.change)) return [write];
  const { change } = write;
  const { of = 'hash' } = change;
  const chunks = <Item>(items: readonly Item[]): Item[][] =>
    Array.from({ length: Math.ceil(items.length / 500) }, (_, i) => items.slice(500 * i, 500 * (i + 1)));
  return [
    ...chunks(change.fields).map((fields): KeyRequest => ({ ...write, change: { type: 'set', fields, of } })),
    ...chunks('names' in change ? change.names : []).map((names): KeyRequest => ({
      ...write,
      change: { type: 'remove', names, of },
    })),
  ];
}
