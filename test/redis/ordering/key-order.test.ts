/** Tests arbitrary schedules of a connection's requests against the rules in the header of key-order.ts. */
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { KeyOrder, type AccessMode } from '../../../src/redis/ordering/key-order.js';

interface Work {
  readonly id: number;
  /** Undefined stands for all keys. */
  readonly key: number | undefined;
  readonly mode: AccessMode;
  state: 'waits' | 'begun' | 'placed' | 'over';
}

/** Starts requests in one order, finishes them in another, and records what happened. */
class Connection {
  readonly jobs: Work[] = [];
  readonly begun: Work[] = [];
  readonly broken: string[] = [];
  private readonly order = new KeyOrder();

  /** @param placedImmediately Whether writes are ordered before `begin` returns, as by a primary on the same node. */
  enter(key: Work['key'], mode: AccessMode, placedImmediately = false): Work {
    const work: Work = { id: this.jobs.length, key, mode, state: 'waits' };
    this.jobs.push(work);
    const begin = (): void => {
      this.check(work);
      work.state = 'begun';
      this.begun.push(work);
      if (placedImmediately) this.place(work);
    };
    if (key === undefined) this.order.enterAsBarrier(begin);
    else this.order.enter(key, mode, begin);
    return work;
  }

  place(work: Work): void {
    if (typeof work.key !== 'number' || work.mode !== 'writes' || work.state !== 'begun') return;
    work.state = 'placed';
    this.order.placed(work.key);
  }

  end(work: Work): void {
    if (work.state !== 'begun' && work.state !== 'placed') return;
    const wasPlaced = work.state === 'placed';
    work.state = 'over';
    if (work.key === undefined) this.order.endBarrier();
    else this.order.over(work.key, work.mode, wasPlaced);
  }

  /** The reference rule: returns whether the earlier requests that conflict with `work` allow it to start. */
  private check(work: Work): void {
    for (const before of this.jobs.slice(0, work.id)) {
      const isInProgress = before.state === 'waits' || before.state === 'begun';
      const isBarrier = work.key === undefined || before.key === undefined;
      if (isBarrier && before.state !== 'over') this.report(work, before);
      if (work.key !== before.key || !isInProgress) continue;
      const areConcurrentReads = work.mode === 'reads' && before.mode === 'reads' && before.state === 'begun';
      if (!areConcurrentReads) this.report(work, before);
    }
  }

  private report(work: Work, before: Work): void {
    this.broken.push(`${work.id} begins while ${before.id} ${before.state}`);
  }
}

const someStep = fc.oneof(
  { weight: 6, arbitrary: fc.record({ action: fc.constantFrom('reads', 'writes', 'writesAtOnce'), key: fc.nat(2) }) },
  { weight: 1, arbitrary: fc.record({ action: fc.constant('alone'), key: fc.constant(0) }) },
  { weight: 8, arbitrary: fc.record({ action: fc.constantFrom('place', 'end'), key: fc.nat() }) },
);

function runStep(connection: Connection, { action, key }: { action: string; key: number }): void {
  if (action === 'alone') return void connection.enter(undefined, 'writes');
  if (action === 'reads') return void connection.enter(key, 'reads');
  if (action === 'writes' || action === 'writesAtOnce') {
    return void connection.enter(key, 'writes', action === 'writesAtOnce');
  }
  const inProgress = connection.begun.filter(({ state }) => state !== 'over');
  const work = inProgress[key % Math.max(1, inProgress.length)];
  if (work === undefined) return;
  if (action === 'place') connection.place(work);
  else connection.end(work);
}

describe('under any schedule', () => {
  test('no request starts before one that it must follow, and every request starts eventually', () => {
    fc.assert(
      fc.property(fc.array(someStep, { maxLength: 60 }), (steps) => {
        const connection = new Connection();
        for (const step of steps) runStep(connection, step);
        // The list grows during the iteration, because each completion lets other requests start.
        for (const work of connection.begun) connection.end(work);
        expect(connection.broken).toEqual([]);
        expect(connection.jobs.filter(({ state }) => state !== 'over')).toEqual([]);
      }),
      { numRuns: 2_000 },
    );
  });
});

/** Runs reads of one key, beside another client that keeps incrementing it. */
class Reads {
  /** The value that each read has returned, in the order of the requests. */
  readonly results: (number | undefined)[] = [];
  sends = 0;
  private value = 0;
  private readonly order = new KeyOrder();
  /** What the network and the executor may do next. */
  private readonly events: (() => void)[] = [];
  /** The answers on the link, in the order in which they were produced. */
  private readonly link: (() => void)[] = [];

  /** @param isResent Whether its first answer is accepted but not used, as that of a large value. */
  start(keptOrder: boolean, isResent: boolean): void {
    const { order } = this;
    const id = this.results.push(undefined) - 1;
    const finish = (mode: AccessMode) => (value: number) => {
      this.results[id] = value;
      order.over(1, mode, false);
    };
    order.enter(1, 'reads', (ticket) =>
      this.send(keptOrder, (value) => {
        if (!order.acceptAnswer(1, ticket, keptOrder, id % 2 === 0))
          order.repeat(1, ticket, () => this.send(false, finish('repeats')));
        else if (!isResent) finish('reads')(value);
        else {
          order.onReadResent(1);
          this.send(false, finish('reads'));
        }
      }),
    );
  }

  /** Returns false if nothing is in flight. */
  step(choice: number): boolean {
    const [event] = this.events.splice(choice % Math.max(1, this.events.length), 1);
    event?.();
    return event !== undefined;
  }

  private send(usesLink: boolean, onAnswer: (value: number) => void): void {
    this.sends++;
    this.events.push(() => {
      const answer = onAnswer.bind(undefined, ++this.value);
      if (usesLink) this.link.push(answer);
      this.events.push(usesLink ? () => this.link.shift()?.() : answer);
    });
  }
}

describe('overlapping reads of a key', () => {
  test('all end, and none returns an older value than an earlier one', () => {
    const isRare = fc.nat(4).map((n) => n === 0);
    const step = fc.oneof(fc.nat(), fc.record({ isDetoured: isRare, isResent: isRare }));
    fc.assert(
      fc.property(fc.array(step, { maxLength: 60, size: 'max' }), (steps) => {
        const reads = new Reads();
        for (const each of steps) {
          if (typeof each === 'number') reads.step(each);
          else reads.start(!each.isDetoured, each.isResent);
        }
        while (reads.step(steps.length));
        expect(reads.results).not.toContain(undefined);
        expect(reads.results).toEqual(reads.results.toSorted((a, b) => a! - b!));
        expect(reads.sends).toBeLessThanOrEqual(2 * reads.results.length);
      }),
      { numRuns: 2_000 },
    );
  });

  test('are not repeated behind one that is answered but has not ended', () => {
    const order = new KeyOrder();
    const accepted = [0, 1, 2].map(() => order.acceptAnswer(1, order.enterImmediately(1, 'reads'), true, true));
    expect(accepted).toEqual([true, true, true]);
  });

  test('are sent once if they are answered in order', () => {
    const reads = new Reads();
    for (let i = 0; i < 100; i++) reads.start(true, false);
    expect(reads.sends).toBe(100);
    while (reads.step(0));
    expect([reads.sends, reads.results.at(-1)]).toEqual([100, 100]);
  });
});

describe('does not wait needlessly', () => {
  const states = (connection: Connection): string[] => connection.jobs.map(({ state }) => state);

  test('for other keys', () => {
    const connection = new Connection();
    connection.enter(1, 'writes');
    connection.enter(2, 'writes');
    expect(states(connection)).toEqual(['begun', 'begun']);
  });

  test('for the reply to a write that is already ordered', () => {
    const connection = new Connection();
    for (let i = 0; i < 3; i++) connection.enter(1, 'writes', true);
    connection.enter(1, 'reads');
    expect(states(connection)).toEqual(['placed', 'placed', 'placed', 'begun']);
  });

  test('for other reads', () => {
    const connection = new Connection();
    connection.enter(1, 'reads');
    connection.enter(1, 'reads');
    expect(states(connection)).toEqual(['begun', 'begun']);
  });
});
