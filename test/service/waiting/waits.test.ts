/** Tests clients of several nodes in the wait queues of their key's primary, in virtual time. */
import { beforeEach, expect, test } from 'vitest';
import { BUDGET_MS } from '../../../src/base/scheduling/work-queue.js';
import { KeyWatch } from '../../../src/core/store/watch/key-watch.js';
import { TopologyUpdates } from '../../../src/service/topology.js';
import type { AttemptOutcome, Wait } from '../../../src/service/waiting/blocked-wait.js';
import { WaitQueues } from '../../../src/service/waiting/wait-queues.js';
import { Waits } from '../../../src/service/waiting/waits.js';
import { raftTopology } from '../../support/topology.js';
import { VirtualScheduler } from '../../support/virtual-scheduler.js';

const KEY = Buffer.from('jobs');

let scheduler: VirtualScheduler;
let a: FakeNode, b: FakeNode, c: FakeNode;
let elements: number;
let checks: number;
let served: string[];

class FakeNode {
  readonly watch = new KeyWatch();
  readonly links = new Map<string, ReturnType<WaitQueues['open']>>();
  readonly lines = new WaitQueues(this.watch, scheduler);
  private leader = 'a';
  private readonly topology = new TopologyUpdates(() => raftTopology([], this.leader));
  readonly waits = new Waits({
    topology: this.topology,
    scheduler,
    queueLinkTo: (address) => {
      const link = this.links.get(address) ?? { a, b, c }[address]?.lines.open();
      if (link !== undefined) this.links.set(address, link);
      return link;
    },
  });

  follow(leader: string): void {
    this.leader = leader;
    this.topology.maybePublish();
  }

  /** @param instead Runs instead of popping an available element. */
  async wait(name: string, instead?: () => Promise<AttemptOutcome<string>> | undefined): Promise<Wait<string>> {
    const take = async (): Promise<AttemptOutcome<string>> => {
      checks++;
      if (elements === 0) return 'nothing';
      const other = await instead?.();
      if (other === undefined) elements--;
      return other ?? { result: name };
    };
    const wait = this.waits.begin({ keys: [KEY], kind: 'list', sinceMs: scheduler.nowMs(), take });
    void wait.outcome.then((result) => served.push(result));
    await scheduler.advance(1);
    return wait;
  }

  push(count = 1): Promise<void> {
    elements += count;
    this.watch.onChanged(KEY);
    return scheduler.settle();
  }
}

beforeEach(() => {
  scheduler = new VirtualScheduler();
  [a, b, c] = [new FakeNode(), new FakeNode(), new FakeNode()];
  [elements, checks, served] = [0, 0, []];
});

test('the longest-waiting client is served at once, on any node, and the queue is removed', async () => {
  for (const [i, node] of [c, a, b, c].entries()) await node.wait(`${i}`);
  await a.push();
  expect(served).toEqual(['0']);
  expect(a.lines.bytes).toBeGreaterThan(0);
  await a.push(3);
  expect(served).toEqual(['0', '1', '2', '3']);
  expect(a.watch.isEmpty).toBe(true);
  expect(a.lines.bytes).toBe(0);
});

test('no client polls while nothing changes, and one retries after a change that yields nothing', async () => {
  for (const node of [a, b, c]) await node.wait('');
  checks = 0;
  await scheduler.advance(600_000);
  expect(checks).toBe(0);
  await a.push(0);
  expect(checks).toBe(1);
});

test('an element that arrives before the client is queued is found', async () => {
  await a.push();
  await b.wait('late');
  expect(served).toEqual(['late']);
});

test('an element that arrives during an empty attempt causes another attempt', async () => {
  let tries = 0;
  await b.wait('first', () => {
    if (tries++ > 0) return undefined;
    a.watch.onChanged(KEY);
    return Promise.resolve('nothing');
  });
  await a.push();
  expect(served).toEqual(['first']);
});

test('the order survives a failover, whichever node learns of it first', async () => {
  await c.wait('first');
  await b.wait('second');
  await b.push();
  b.follow('b');
  await scheduler.advance(50);
  c.follow('b');
  await scheduler.advance(50);
  expect(served).toEqual(['first']);
  expect([a.watch.consumersOf(KEY), b.watch.consumersOf(KEY)]).toEqual([0, 1]);
});

test('a client that has lost its link regains its queue position', async () => {
  await c.wait('first');
  await b.wait('second');
  c.links.get('a')?.close();
  c.links.clear();
  await scheduler.advance(100);
  await a.push();
  expect(served).toEqual(['first']);
});

test('a hung node delays the others once, however many clients wait there', async () => {
  for (let i = 0; i < 3; i++) await c.wait('hung', () => new Promise(() => undefined));
  await b.wait('next');
  await a.push();
  await scheduler.advance(1_000);
  expect(served).toEqual(['next']);
});

test('a client that cannot reach the key keeps its queue position', async () => {
  let tries = 0;
  await c.wait('first', () => (tries++ < 2 ? Promise.resolve('unsure') : undefined));
  await b.wait('second');
  await a.push();
  await scheduler.advance(200);
  expect(served).toEqual(['first']);
});

test('an element that is being popped at the timeout is not lost', async () => {
  const wait = await b.wait(
    '',
    () => new Promise((resolve) => scheduler.after(10, () => resolve({ result: 'taken' }))),
  );
  await a.push();
  wait.stop('nil');
  await scheduler.advance(10);
  expect(served).toEqual(['taken']);
});

test('a client that reaches no queue retries every few seconds', async () => {
  b.follow('out of reach');
  await b.wait('alone');
  await a.push();
  await scheduler.advance(3_000);
  expect(served).toEqual(['alone']);
});

/** Pushes through another node than the primary, and records when the push is answered. */
function pushAndWait(count: number): Promise<void> {
  elements += count;
  void b.waits.untilServed([KEY]).then(() => served.push('push'));
  return scheduler.settle();
}

test.each([
  [1, ['0', 'push']],
  [2, ['0', '1', 'push']],
  [3, ['0', '1', 'push']],
])('a push of %i elements is answered after the clients that it wakes', async (count, order) => {
  for (const [i, node] of [c, a].entries()) await node.wait(`${i}`);
  await pushAndWait(count);
  expect(served).toEqual(order);
});

test('a hung client delays at most four pushes, and only for a second', async () => {
  await c.wait('hung', () => new Promise(() => undefined));
  for (let i = 0; i < 5; i++) await pushAndWait(1);
  expect(served).toHaveLength(1);
  await scheduler.advance(1_000);
  await pushAndWait(1);
  expect(served).toHaveLength(6);
});

test.each([
  ['pop', ['push']],
  ['move', []],
] as const)('once a %s has emptied the key, the answered requests are %j', async (reserves, answered) => {
  const wakeUps: boolean[] = [];
  const take = (_: Uint8Array, isPresent: boolean): Promise<AttemptOutcome<string>> =>
    wakeUps.push(isPresent) === 1 ? Promise.resolve('nothing') : new Promise(() => undefined);
  for (const node of [b, c]) {
    node.waits.begin({ keys: [KEY], kind: 'list', sinceMs: scheduler.nowMs(), reserves, take });
    await scheduler.advance(1);
  }
  a.watch.onChanged(KEY, false, 'present');
  await pushAndWait(1);
  expect([wakeUps, served, a.watch.reservedMs(KEY)]).toEqual([[false, true], [], 2]);
  a.watch.onChanged(KEY, false, 'absent');
  await scheduler.settle();
  expect([served, a.watch.reservedMs(KEY)]).toEqual([answered, undefined]);
});

test('readers are woken in turns, and a slow one does not make its node count as hung', async () => {
  const take = (): Promise<AttemptOutcome<string>> => {
    checks++;
    scheduler.hold(1);
    return new Promise(() => undefined);
  };
  await b.wait('consumer');
  checks = 0;
  let checksInBudget = Infinity;
  scheduler.nextIteration(() => (checksInBudget = checks));
  for (let i = 0; i < 50; i++) b.waits.begin({ keys: [Buffer.from('feed')], kind: '', sinceMs: 0, take });
  await scheduler.advance(10_000);
  expect(checks).toBe(50);
  // An iteration may use the rest of the previous budget too.
  expect(checksInBudget).toBeLessThan(2 * BUDGET_MS);
  await a.push();
  expect(served).toEqual(['consumer']);
});
