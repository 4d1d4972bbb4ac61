/** Runs the Node.js client's ordering against the waits of real nodes (docs/internals/exactly-once.md, I98). */
import { fromLatin1, toLatin1 } from '../../../src/base/bytes.js';
import { DcacheError } from '../../../src/base/errors.js';
import type { CallOutcome } from '../../../src/client/order/batches.js';
import { CallOrder } from '../../../src/client/order/call-order.js';
import { ALWAYS, type KvRequest } from '../../../src/protocol/requests.js';
import { SimThread } from '../thread.js';
import { A, B, type Director, inBothModes, type Scenario, setOf } from './director.js';
import { evictingInBothModes, fillCache } from './eviction-scenarios.js';

type Client = (request: KvRequest) => Promise<CallOutcome>;

function clientOf(sim: Director): Client {
  const onDefect = (error: unknown): void => sim.expect('the client does not fail', String(error));
  const order = new CallOrder({
    scheduler: new SimThread(sim.world.time, { clockRate: 1, onDefect }),
    canBatch: () => true,
    send: ({ request, onSettled }) => void sim.ask(sim.primary(A), request).then(onSettled),
  });
  return (request) =>
    new Promise((onSettled) => order.submit({ request, timeoutMs: 60_000, signal: undefined, onSettled }));
}

const getOf = (key: string): KvRequest => ({ type: 'get', key: fromLatin1(key) });
const appendOf = (key: string, text: string): KvRequest => ({
  type: 'append',
  key: fromLatin1(key),
  value: fromLatin1(text),
});
const valueIn = (outcome: CallOutcome): unknown =>
  outcome instanceof DcacheError
    ? outcome.message
    : outcome.type === 'get' && toLatin1(outcome.value ?? Uint8Array.of());

/** Returns a request, and the value that it makes of the previous one. A missing key counts as empty. */
type Write = (key: string, text: string, before: string) => readonly [KvRequest, string];

const WRITES: readonly Write[] = [
  (key, text) => [setOf(key, text), text],
  (key, text) => [setOf(key, text.repeat(4_000)), text.repeat(4_000)],
  (key, text, before) => [appendOf(key, text), before + text],
  (key) => [{ type: 'delete', key: fromLatin1(key), condition: ALWAYS }, ''],
  (key) => [{ type: 'delete', key: fromLatin1(key), condition: ALWAYS, returnOld: true }, ''],
  (key, text) => [
    { type: 'transaction', key: fromLatin1(A), unchanged: [], requests: [setOf(A, text), setOf(key, text)] },
    text,
  ],
];

/** @param obstruct Makes writes wait, and returns a function that ends the wait if it does not end by itself. */
async function expectCallOrder(
  sim: Director,
  obstruct: () => Promise<(() => Promise<void>) | undefined>,
): Promise<void> {
  const pairs = WRITES.flatMap((first, i) => WRITES.map((second, j) => ({ first, second, key: `${A}pair${i}${j}` })));
  for (const { key } of pairs) await sim.ask(sim.primary(A), setOf(key, '0'));
  const release = await obstruct();
  const checks = pairs.map(async ({ first, second, key }) => {
    const client = clientOf(sim);
    const [earlier, between] = first(key, '1', '0');
    const [later, expected] = second(key, '2', between);
    const outcomes = await Promise.all([client(earlier), client(later)]);
    sim.expect('both writes succeed', outcomes.filter((outcome) => outcome instanceof DcacheError).map(valueIn), []);
    sim.expect('I98: writes take effect in call order', valueIn(await client(getOf(key))), expected);
  });
  await sim.pass();
  await release?.();
  await Promise.all(checks);
}

export const CLIENT_ORDER_SCENARIOS: Record<string, Scenario> = {
  "a client's writes wait for a lock": (sim) =>
    expectCallOrder(sim, async () => {
      const prepare = sim.hold(['prepare']);
      void sim.exec(`append ${B} x`, `append ${A} x`);
      await sim.pass();
      return prepare.release;
    }),

  "a client's writes wait for degraded reads": (sim) =>
    expectCallOrder(sim, async () => {
      await sim.fill(A);
      await sim.failOver(A);
      return undefined;
    }),

  ...evictingInBothModes("a client's writes wait for memory", (sim) =>
    expectCallOrder(sim, () => fillCache(sim).then(() => undefined)),
  ),

  ...inBothModes({
    async 'a client batches sets and reads'(sim) {
      const client = clientOf(sim);
      const refused = { ...setOf(A, 'x'), condition: { type: 'absent' } } as const;
      const requests = [
        setOf(A, '0'),
        getOf(A),
        setOf(A, '1'),
        getOf(A),
        refused,
        setOf(A, '2'),
        appendOf(A, '3'),
        appendOf(A, '3'),
        getOf(A),
        setOf(A, '4'),
      ];
      const outcomes = await Promise.all(requests.map(client));
      await sim.failOver(A);
      outcomes.push(await client(getOf(A)));
      const versions = outcomes.map((outcome) => ('version' in outcome ? outcome.version : NaN));
      const ascending = [...new Set(versions)].sort((a, b) => a - b);
      sim.expect(
        'I98: each value has its own version',
        versions.map((version) => ascending.indexOf(version)),
        [0, 0, 1, 1, 1, 2, 3, 4, 4, 5, 5],
      );
    },
  }),
};
