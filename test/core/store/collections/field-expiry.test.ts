import { expect, test } from 'vitest';
import { ByteReader } from '../../../../src/base/byte-reader.js';
import { ByteWriter } from '../../../../src/base/byte-writer.js';
import { EMPTY_BYTES, fromLatin1, toLatin1 } from '../../../../src/base/bytes.js';
import { Prng } from '../../../../src/base/prng.js';
import { encodeFields, type Field, fieldsIn } from '../../../../src/protocol/fields.js';
import { decodeNamedFields } from '../../../../src/core/store/collections/hash-answers.js';
import { decodeChange, encodeChange } from '../../../../src/protocol/codecs/hash-codec.js';
import type { WriteReply } from '../../../../src/protocol/replies.js';
import type { FieldQuery, HashChange } from '../../../../src/protocol/requests.js';
import { SegmentKvStore } from '../../../../src/core/store/segment-kv-store.js';
import { KeyEventBuffer } from '../../../../src/core/store/watch/key-event-buffer.js';
import { KeyWatch } from '../../../../src/core/store/watch/key-watch.js';
import { toPortable } from '../../../../src/service/portable-collections.js';
import { NEWEST_FORMATS } from '../../../support/newest-formats.js';

const key = fromLatin1('hash');
const describeField = ({ name, value, expiresAtMs }: Field): string =>
  `${toLatin1(name)} ${value.length} ${expiresAtMs}`;

class Scenario {
  isDue = false;
  nowMs = 1_000;
  readonly store: SegmentKvStore;

  constructor() {
    const watch = new KeyWatch();
    watch.onSweepDue = () => (this.isDue = true);
    this.store = new SegmentKvStore({ keyEvents: new KeyEventBuffer(watch) });
    this.store.setMemoryRules({ ...this.store.memoryRules, ...NEWEST_FORMATS });
  }

  change(change: HashChange): WriteReply {
    const writer = new ByteWriter();
    encodeChange(writer, change);
    return this.store.apply({ type: 'change-hash', key, change: decodeChange(new ByteReader(writer.finish())) });
  }

  read(hash: FieldQuery): Uint8Array | null {
    const reply = this.store.read({ type: 'get', key, hash }, this.nowMs);
    return reply.type === 'get' ? reply.value : expect.fail(reply.type);
  }

  /** Advances the time, and makes one step of a sweep if active expiry has asked for it. */
  pass(ms: number): void {
    this.store.advanceTime((this.nowMs += ms));
    if (!this.isDue) return;
    const reply = this.change({ type: 'sweep' });
    this.isDue = reply.type === 'change-hash' && reply.value !== null;
  }
}

test.each([4, 60, 1_500])(
  'a hash of up to %i fields agrees with a model while sweeps and writes interleave',
  (size) => {
    const [scenario, prng] = [new Scenario(), new Prng(size)];
    const model = new Map<string, Field>();
    const check = (): void =>
      expect(
        fieldsIn(scenario.read({ type: 'all' }) ?? EMPTY_BYTES)
          .map(describeField)
          .sort(),
      ).toEqual([...model.values()].map(describeField).sort());
    for (let step = 0; step < 3_000; step++) {
      scenario.pass(prng.below(3));
      for (const [text, { expiresAtMs = Infinity }] of model) if (expiresAtMs <= scenario.nowMs) model.delete(text);
      const text = `field:${prng.below(size)}`;
      const name = fromLatin1(text);
      const [found] = decodeNamedFields(scenario.read({ type: 'fields', names: [name] }), [name]);
      const expected = model.get(text);
      expect(found && describeField(found)).toBe(expected && describeField(expected));
      if (prng.chance(1, 8))
        expect(scenario.change({ type: 'remove', names: [name] })).toMatchObject({ count: Number(model.delete(text)) });
      else {
        const value = new Uint8Array(prng.chance(1, 100) ? 40_000 : prng.below(200)).fill(0x80);
        const field = {
          name,
          value,
          expiresAtMs: prng.chance(1, 3) ? undefined : scenario.nowMs + 1 + prng.below(2 * size),
        };
        expect(scenario.change({ type: 'set', fields: [field] })).toMatchObject({ count: Number(!model.has(text)) });
        model.set(text, field);
      }
      if (step % 100 === 0) check();
    }
    for (let step = 0; step < 200; step++) scenario.pass(100);
    for (const [text, { expiresAtMs }] of model) if (expiresAtMs !== undefined) model.delete(text);
    check();
    const fields = [...model.values()];
    expect(scenario.store.read({ type: 'inspect', key }, scenario.nowMs)).toMatchObject({
      valueBytes: encodeFields(fields).length,
    });
    expect(scenario.store.maintenanceDueMs).toBe(Infinity);
  },
);

test('a scan gives expiry times only to a client that asks for them', () => {
  const field = { name: key, value: key };
  const entry = {
    key,
    value: encodeFields([{ ...field, expiresAtMs: 5 }]),
    version: 1,
    ttlMs: null,
    isHash: true,
  } as const;
  expect([toPortable(entry).value, toPortable(entry, true).value]).toEqual([encodeFields([field]), entry.value]);
});

test('a read with isNoTouch does not count as a use', () => {
  const scenario = new Scenario();
  const { store } = scenario;
  store.setMemoryRules({ ...store.memoryRules, maxBytes: 2 ** 26, policy: 'lru' });
  scenario.change({ type: 'set', fields: [{ name: key, value: key }] });
  store.read({ type: 'get', key, hash: { type: 'all' }, isNoTouch: true }, 0);
  store.read({ type: 'inspect', key, opens: true, isNoTouch: true }, 0);
  expect(store.takeReadMarks()).toEqual([]);
  scenario.read({ type: 'all' });
  expect(store.takeReadMarks()).toHaveLength(1);
});
