/** Executes a handler's operations on one collection, using a Map. */
import { toLatin1 } from '../../../src/base/bytes.js';
import { CollectionDraft, type Steps } from '../../../src/redis/collections/collection-draft.js';
import { type KeyAnswer, NOTHING } from '../../../src/redis/exec/plan.js';
import { encodeValues } from '../../../src/store/hashes/hash-answers.js';
import type { KeyRequest } from '../../../src/store/requests.js';

export class PlainFields {
  readonly fields = new Map<string, Uint8Array>();
  /** Names that were read, and bytes that were written, since they were last set to 0. */
  reads = 0;
  writtenBytes = 0;

  /** A command of its own: nothing is known of the one before. */
  run<Result>(work: (draft: CollectionDraft) => Steps<Result>): Result {
    const draft = new CollectionDraft(Buffer.from('key'), 'zset');
    const whole = function* (): Steps<Result> {
      const result = yield* work(draft);
      yield* draft.save();
      return result;
    };
    const steps = whole();
    let next = steps.next();
    while (next.done !== true) next = steps.next(next.value === undefined ? NOTHING : this.answer(next.value));
    return next.value;
  }

  private answer(request: KeyRequest): KeyAnswer {
    if (request.type === 'get' && request.hash?.type === 'fields') {
      const { names } = request.hash;
      this.reads += names.length;
      return { type: 'get', value: encodeValues(names.map((name) => this.fields.get(toLatin1(name)))), version: 1 };
    }
    if (request.type !== 'change-hash') throw new Error(`a ${request.type} is not part of this test`);
    const { change } = request;
    if (change.type === 'set') {
      for (const { name, value } of change.fields) {
        this.writtenBytes += value.length;
        this.fields.set(toLatin1(name), value);
      }
    } else if (change.type === 'remove') for (const name of change.names) this.fields.delete(toLatin1(name));
    return { type: 'change-hash', count: 0, value: null, version: 1 };
  }
}
