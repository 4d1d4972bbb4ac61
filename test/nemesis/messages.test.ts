import { expect, test } from 'vitest';
import { type Received, checkMessages } from './messages.js';

const received = (...numbers: number[]): Received[] => numbers.map((number) => ({ publisher: 'p', number }));

/** Two messages from n1 to n2. */
function check(all: Received[], faulty: string[] = ['n3'], receivers = 1): ReturnType<typeof checkMessages> {
  const times = { sentAtMs: 1, answeredAtMs: 2 };
  return checkMessages({
    published: received(1, 2).map((one) => ({ ...one, ...times, node: 'n1', isWritten: true, receivers })),
    subscriptions: [{ node: 'n2', fromMs: 0, untilMs: 3, received: all }],
    faultWindows: [{ nodes: faulty, fromMs: 0, untilMs: 3 }],
  });
}

test('a message may be lost only after a fault between its two nodes', () => {
  expect(check(received(1, 2))).toEqual({ received: 2, owed: 2 });
  expect(check(received(2), ['n1', 'n2'])).toEqual({ received: 1, owed: 0 });
  expect(check(received(2), ['n1', 'n3'])).toMatch('message 1 of p, of n1, was missed at n2');
});

test('each of the other rules is enforced', () => {
  expect(check(received(1, 1, 2))).toMatch('twice');
  expect(check(received(2, 1))).toMatch('too late');
  expect(check(received(1, 2, 3))).toMatch('never published');
  expect(check([{ publisher: 'p', number: 2, read: 1 }])).toMatch('before its write');
  expect(check(received(1, 2), ['n3'], 0)).toMatch('more than PUBLISH has counted');
});
