/** Tests how batches are formed. The simulator tests refusals, with the real routers. */
import { beforeEach, expect, test } from 'vitest';
import { ForwardOrder } from '../../../../src/actors/data/legacy/forward-order.js';
import type { PendingRequest } from '../../../../src/actors/data/pending-request.js';
import { fromLatin1 } from '../../../../src/base/bytes.js';
import type { NodeId } from '../../../../src/base/ids.js';
import type { KvRequest } from '../../../../src/protocol/requests.js';
import { pendingRequest } from '../../../support/callers.js';
import { VirtualScheduler } from '../../../support/virtual-scheduler.js';

const key = fromLatin1('k');
const writeId = { stream: 1, sequence: 1, acknowledged: 0, action: 'execute' } as const;
const WRITE: KvRequest = { type: 'increment', key, delta: 1n, writeId };
const BY_SESSION: KvRequest = { ...WRITE };
const scheduler = new VirtualScheduler();

let order: ForwardOrder;
let primary: string;
let sent: PendingRequest[];

beforeEach(() => {
  [primary, sent] = ['n1', []];
  order = new ForwardOrder({ scheduler, fitsLink: (request) => request !== BY_SESSION, route });
});

function route(pending: PendingRequest): void {
  if (order.tryAdmit(pending) && order.mayForward(pending, primary as NodeId)) sent.push(pending);
}

function submit(...requests: KvRequest[]): PendingRequest[] {
  const all = requests.map((request, i) =>
    Object.assign(
      pendingRequest(request, () => undefined),
      { serial: i + 1 },
    ),
  );
  all.forEach(route);
  return all;
}

/** Answers batch after batch, and returns their serials. */
async function answerAll(): Promise<number[][]> {
  const batches: number[][] = [];
  while (sent.length > 0) {
    batches.push(sent.map(({ serial }) => serial));
    for (const pending of sent.splice(0)) order.onSettled(pending, true);
    await scheduler.settle();
  }
  return batches;
}

test('reads of the slot wait, but other slots and writes without an ID do not', async () => {
  submit(
    WRITE,
    WRITE,
    { type: 'get', key },
    { ...WRITE, key: fromLatin1('other') },
    { type: 'increment', key, delta: 1n },
  );
  expect(await answerAll()).toEqual([
    [1, 4, 5],
    [2, 3],
  ]);
});

test('a batch takes one connection', async () => {
  submit(WRITE, WRITE, BY_SESSION, BY_SESSION, WRITE);
  expect(await answerAll()).toEqual([[1], [2], [3, 4], [5]]);
});

test('a new primary gets a single write first', async () => {
  submit(WRITE, WRITE, WRITE, WRITE);
  primary = 'n2';
  expect(await answerAll()).toEqual([[1], [2], [3, 4]]);
});

test('a write that times out while it waits leaves its slot free', async () => {
  order.onSettled(submit(WRITE, WRITE)[1]!, false);
  expect(await answerAll()).toEqual([[1]]);
  submit(WRITE);
  expect(await answerAll()).toEqual([[1]]);
});
