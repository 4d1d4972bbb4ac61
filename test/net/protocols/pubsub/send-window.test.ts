/** Tests the backpressure on publishers and writers. */
import { expect, test, vi } from 'vitest';
import { ALWAYS } from '../../../../src/protocol/requests.js';
import { SendWindow, WINDOW_BYTES } from '../../../../src/net/protocols/pubsub/send-window.js';
import { VirtualScheduler } from '../../../support/virtual-scheduler.js';

test('messages and the replies to writes wait in order for a full window, and reads do not', async () => {
  const scheduler = new VirtualScheduler();
  const window = new SendWindow(scheduler.work);
  const times: string[] = [];
  const send = (): void => {
    times.push(`sent ${scheduler.nowMs()}`);
    void window.count(WINDOW_BYTES, new Promise<void>((resolve) => scheduler.after(10, resolve)));
  };
  const caller = { onReply: () => void times.push(`answered ${scheduler.nowMs()}`), onFailure: vi.fn() };
  const key = Buffer.from('a');
  window.whenOpen(send);
  window.whenOpen(send);
  window.throttle({ type: 'delete', key, condition: ALWAYS }, caller).onReply({ type: 'count', keys: 0 });
  window.whenOpen(send);
  expect(window.throttle({ type: 'get', key }, caller)).toBe(caller);
  await scheduler.advance(30);
  expect([times, window.isOpen]).toEqual([['sent 0', 'sent 10', 'answered 20', 'sent 20'], true]);
});
