/** Tests the delivery of messages under the work budget, in virtual time. */
import { beforeEach, expect, test } from 'vitest';
import { toLatin1 } from '../../../../src/base/bytes.js';
import { Channels, Message, type Subject, type Subscriber } from '../../../../src/net/protocols/pubsub/channels.js';
import { VirtualScheduler } from '../../../support/virtual-scheduler.js';

const NEWS = Buffer.from('news');
let scheduler: VirtualScheduler;
let channels: Channels;

beforeEach(() => {
  scheduler = new VirtualScheduler();
  channels = new Channels(scheduler.work);
});

function subscribe(subject: Subject = 'channel', name = NEWS): Subscriber & { text: string } {
  const subscriber = {
    text: '',
    onMessage: ({ data }: Message): void => {
      subscriber.text += toLatin1(data);
      scheduler.hold(1);
    },
  };
  channels.add(subject, name, subscriber);
  return subscriber;
}

const publish = async (data: Buffer): Promise<number> => channels.deliver(new Message(false, NEWS, data));

test.each(['channel', 'pattern'] as const)('many %s subscribers are served in turns and in order', async (subject) => {
  const all = Array.from({ length: 1_000 }, () => subscribe(subject));
  const borrowed = Buffer.alloc(1);
  const counts = ['a', 'b', 'c'].map((text) => publish(borrowed.fill(text)));
  expect(all.at(-1)?.text).toBe('');
  await scheduler.settle();
  expect(await Promise.all(counts)).toEqual([1_000, 1_000, 1_000]);
  expect(new Set(all.map(({ text }) => text))).toEqual(new Set(['abc']));
});

test('a client that subscribes again during a backlog gets only later messages', async () => {
  const first = subscribe();
  for (let i = 0; i < 1_000; i++) subscribe();
  for (const text of 'ab') void publish(Buffer.from(text));
  channels.remove('channel', NEWS, first);
  channels.add('channel', NEWS, first);
  void publish(Buffer.from('c'));
  await scheduler.settle();
  expect(first.text).toBe('ac');
});

test.each(['*', 'n?ws', '*ew*', 'n[a-e*xyz]ws', String.raw`n\ews`])('the pattern %s matches', async (pattern) => {
  subscribe('pattern', Buffer.from(pattern));
  expect(await publish(NEWS)).toBe(1);
});
