import { beforeEach, expect, test } from 'vitest';
import { EventOutbox, MAX_WAIT_MS } from '../../../src/actors/control/control-actor.js';
import type { ControlEvent } from '../../../src/actors/control/events.js';
import { VirtualScheduler } from '../../support/virtual-scheduler.js';

const proposed = (ticket: number): ControlEvent => ({ type: 'proposed', ticket, index: ticket, term: 1 });
const COMMITTED: ControlEvent = { type: 'committed', entries: [] };

let scheduler: VirtualScheduler;
let sent: ControlEvent[];
let outbox: EventOutbox;
beforeEach(() => {
  scheduler = new VirtualScheduler();
  sent = [];
  outbox = new EventOutbox(scheduler, (event) => sent.push(event));
});

test('deferred events are sent before the next urgent one', () => {
  outbox.emitLater(proposed(1));
  outbox.emitLater(proposed(2));
  expect(sent).toEqual([]);
  outbox.emit(COMMITTED);
  expect(sent).toEqual([proposed(1), proposed(2), COMMITTED]);
});

test('without an urgent event, deferred ones are sent once after a few milliseconds', async () => {
  outbox.emitLater(proposed(1));
  await scheduler.advance(MAX_WAIT_MS - 1);
  expect(sent).toEqual([]);
  await scheduler.advance(1);
  expect(sent).toEqual([proposed(1)]);
  await scheduler.advance(10 * MAX_WAIT_MS);
  expect(sent).toEqual([proposed(1)]);
});
