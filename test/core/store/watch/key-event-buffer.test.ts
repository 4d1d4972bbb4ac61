import { beforeEach, expect, test, vi } from 'vitest';
import { toLatin1 } from '../../../../src/base/bytes.js';
import { ALWAYS, NO_EXPIRY, type Lifetime } from '../../../../src/protocol/requests.js';
import type { SegmentKvStore } from '../../../../src/core/store/segment-kv-store.js';
import { KeyEventBuffer } from '../../../../src/core/store/watch/key-event-buffer.js';
import { KeyWatch } from '../../../../src/core/store/watch/key-watch.js';
import { newestStore } from '../../../support/newest-formats.js';

const SHORT_TTL: Lifetime = { type: 'ttl', ttlMs: 10 };

let watch: KeyWatch;
let keyEvents: KeyEventBuffer;
let store: SegmentKvStore;
let reported: string[];

beforeEach(() => {
  watch = new KeyWatch();
  keyEvents = new KeyEventBuffer(watch);
  store = newestStore({ keyEvents });
  reported = [];
});

const listen = (classes: string): void =>
  watch.listen(classes, ({ name, key }) => reported.push(`${name} ${toLatin1(key)}`));

function set(key: string, lifetime = NO_EXPIRY, bytes = 1): void {
  const value = new Uint8Array(bytes);
  const request = { type: 'set', key: Buffer.from(key), value, lifetime, condition: ALWAYS, returnOld: false } as const;
  keyEvents.onWrite(request, store.apply(request), 0);
}

test('a write checks the table once, and not at all while it is empty', () => {
  const onChanged = vi.spyOn(watch, 'onChanged');
  set('a');
  const watcher = { consumers: 0, onChanged: vi.fn() };
  const unwatch = watch.watch(Buffer.from('a'), watcher);
  set('a');
  set('b');
  expect(watcher.onChanged).toHaveBeenCalledTimes(1);
  store.apply({ type: 'flush' });
  expect(watcher.onChanged).toHaveBeenCalledTimes(2);
  unwatch();
  set('a');
  expect(onChanged).toHaveBeenCalledTimes(2);
});

test('an event waits for its commit', () => {
  listen('n');
  for (const index of [1, 2]) {
    set(`${index}`);
    keyEvents.onLogged(index);
  }
  keyEvents.onCommitted(1);
  keyEvents.onCommitted(1);
  expect(reported).toEqual(['new 1']);
});

test('an expiry is reported once, for a small value, a large one, a collection, or one overwritten before its removal', () => {
  listen('x');
  set('over', SHORT_TTL);
  set('small', SHORT_TTL);
  set('large', SHORT_TTL, 300_000);
  const key = Buffer.from('hash');
  const fields = Array.from({ length: 500 }, (_, i) => ({ name: Buffer.from(`${i}`), value: new Uint8Array(50) }));
  store.apply({ type: 'change-hash', key, change: { type: 'set', fields } });
  store.apply({ type: 'expire', key, lifetime: SHORT_TTL });
  store.segmentStore.tick(10, 0);
  set('over');
  for (let ms = 10; ms < 20; ms++) store.advanceTime(ms);
  keyEvents.onApplied(true);
  expect(reported.sort()).toEqual(['expired hash', 'expired large', 'expired over', 'expired small']);
});

test('each evicted key is reported', () => {
  listen('e');
  store.setMemoryRules({ maxBytes: 8 * 2 ** 20, policy: 'lru' });
  for (let i = 0; i < 1_000; i++) set(`${i}`, NO_EXPIRY, 10_000);
  keyEvents.onApplied(true);
  expect(reported).toContain('evicted 0');
  expect(reported.length).toBe(1_000 - store.stats().keys);
});
