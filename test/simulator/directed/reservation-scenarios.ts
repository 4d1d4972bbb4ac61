/** Sends requests between a push and the pop of the client that it wakes (docs/internals/blocking.md, I56). */
import { fromLatin1 } from '../../../src/base/bytes.js';
import { DcacheError } from '../../../src/base/errors.js';
import { ALWAYS, type KvRequest } from '../../../src/protocol/requests.js';
import type { Wait } from '../../../src/service/waiting/blocked-wait.js';
import type { WaitQueueOwner } from '../../../src/protocol/key-signals.js';
import { asStaged } from '../as-staged.js';
import type { SimNode } from '../node.js';
import { QueueNode } from '../queues/queue-node.js';
import { commandsRequest, repliesIn } from '../transaction-clients.js';
import { A, B, C, type Director, inBothModes, processOf, programOf, type Scenario } from './director.js';

const KEY = fromLatin1(A);
const LENGTH = commandsRequest([KEY], [['llen', A]], true);
const DELETE: KvRequest = { type: 'delete', key: KEY, condition: ALWAYS };

/** One request of each route. Its result is truthy if it finds an element in A. */
const OBSERVERS: readonly KvRequest[] = [
  { type: 'inspect', key: KEY },
  DELETE,
  LENGTH,
  programOf([`lpop ${A}`]),
  programOf([`incr ${B}count`, `lpop ${A}`]),
  asStaged(programOf([`lpop ${A}`])),
  asStaged(programOf([`incr ${B}count`, `lpop ${A}`])),
];

async function finds(sim: Director, node: SimNode, request: KvRequest): Promise<boolean> {
  const reply = await sim.ask(node, request);
  if (reply instanceof DcacheError) throw reply;
  if (reply.type === 'inspect') return reply.found;
  return reply.type === 'delete' ? reply.deleted : Boolean(repliesIn(reply)?.at(-1));
}

/** Returns a function that blocks a client on the key, which takes `delayMs` to react to an element. */
function clientsOf(sim: Director, key: string, delayMs = 20): (command: string) => Promise<unknown> {
  const node = new QueueNode(processOf(sim.primary(key)), () => queues);
  const queues: WaitQueueOwner = node.lines.open();
  return (command) =>
    node.waits.begin({
      keys: [fromLatin1(key)],
      kind: 'list',
      sinceMs: sim.world.time.nowMs,
      reserves: command.startsWith('blpop') ? 'pop' : 'move',
      take: async (_, isPresent) => {
        if (!isPresent && (await node.hasElements(fromLatin1(key))) === false) return 'nothing';
        await sim.pass(delayMs);
        const [result] = (await sim.exec(command)) ?? [];
        return result === null ? 'nothing' : { result };
      },
    }).outcome;
}

/** A node whose clients repeat one BLPOP on A. While `stall` is pending, it receives no wake-ups. */
class IdleNode {
  stall: Promise<void> | undefined;
  private readonly sim: Director;
  private readonly node: QueueNode;

  constructor(sim: Director, queues: WaitQueueOwner) {
    const link: WaitQueueOwner = {
      ...queues,
      untilWoken: (ticket) => queues.untilWoken(ticket).finally(() => this.stall),
    };
    this.sim = sim;
    this.node = new QueueNode(processOf(sim.primary(A)), () => link);
  }

  private readonly take = async (): Promise<'nothing' | { result: unknown }> => {
    const [result] = (await this.sim.exec(`blpop ${A} 0`)) ?? [];
    return result === null ? 'nothing' : { result };
  };

  async block(): Promise<Wait<unknown>> {
    const { sim, take, node } = this;
    const sharing = { name: 'blpop', member: '' };
    const request = {
      keys: [KEY],
      kind: 'list',
      sinceMs: sim.world.time.nowMs,
      reserves: 'pop',
      take,
      sharing,
    } as const;
    const wait = node.waits.tryResume(request) ?? node.waits.begin(request);
    await sim.pass(20);
    return wait;
  }

  async timeOut(wait: Wait<unknown>): Promise<unknown> {
    await this.node.waits.timeOut(wait, null, this.sim.world.time.nowMs, this.take);
    return wait.outcome;
  }
}

export const RESERVATION_SCENARIOS: Record<string, Scenario> = inBothModes({
  'requests follow a push that wakes a client': async (sim) => {
    const block = clientsOf(sim, A);
    const pushes = [programOf([`rpush ${A} job`]), programOf([`incr ${C}`, `rpush ${A} job`])];
    for (const push of [...pushes, ...pushes.map((each) => asStaged(each))]) {
      for (const observer of OBSERVERS) {
        const popped = block(`blpop ${A} 0`);
        await sim.pass();
        const pushed = sim.ask(sim.primary(A), push);
        const found = [sim.pass(0), sim.pass(0.5), pushed].flatMap((start) =>
          [sim.primary(A), sim.follower].map((node) => start.then(() => finds(sim, node, observer))),
        );
        sim.expect('I56: no request sees a reserved element', !(await Promise.all(found)).includes(true));
        sim.expect('I56: the blocked client is served', await popped, [A, 'job']);
      }
    }
  },

  'a transaction reads all keys of a chain of blocked moves': async (sim) => {
    void clientsOf(sim, A)(`brpoplpush ${A} ${B} 0`);
    void clientsOf(sim, B)(`brpoplpush ${B} ${C} 0`);
    await sim.pass();
    await sim.exec(`rpush ${A} job`);
    const lengths = await sim.exec(`llen ${C}`, `llen ${B}`, `llen ${A}`);
    sim.expect('I56: an element is seen only at the end of its chain', lengths, [1, 0, 0]);
  },

  'idle workers take over registrations': async (sim) => {
    const { lines } = new QueueNode(processOf(sim.primary(A)), () => undefined);
    const [here, there] = [new IdleNode(sim, lines.open()), new IdleNode(sim, lines.open())];
    const early: Wait<unknown>[] = [];
    for (let i = 0; i < 8; i++) early.push(await here.block());
    const waits = [await there.block()];
    for (const wait of early) await here.timeOut(wait);
    for (const node of [here, there, here, here]) waits.push(await node.block());
    await sim.ask(sim.primary(A), programOf([`rpush ${A} 0 1 2 3 4`]));
    sim.expect('I56: no request sees a reserved element', !(await finds(sim, sim.follower, LENGTH)));
    for (const [i, { outcome }] of waits.entries())
      sim.expect('I95: the order is that of the waits', await outcome, [A, String(i)]);

    await sim.pass(1_100);
    sim.expect('I95: spare registrations expire', processOf(sim.primary(A)).watch.consumersOf(KEY), 0);
    for (const wait of [await here.block(), await here.block()]) await here.timeOut(wait);
    here.stall = sim.pass(500);
    await sim.exec(`rpush ${A} job`);
    sim.expect('I95: a wait ends with nil only if its keys were empty', await here.timeOut(await here.block()), [
      A,
      'job',
    ]);
    await here.stall;
  },

  'a woken client hangs': async (sim) => {
    void clientsOf(sim, A, 3_000)(`blpop ${A} 0`);
    await sim.pass();
    await sim.exec(`rpush ${A} job`);
    const length = finds(sim, sim.follower, LENGTH);
    const other = await Promise.race([length, sim.exec(`rpush ${A} next`, `incr ${A}other`)]);
    sim.expect('I56: pushes and other keys do not wait', other, [2, 1]);
    sim.expect('I56: a hung client loses its reservation', await length);
    await sim.pass(3_000);
  },

  'a key stays reserved for ever new clients': async (sim) => {
    const block = clientsOf(sim, A);
    let served = 0;
    const workers = [1, 2, 3].map(async () => {
      for (let i = 0; i < 10; i++, served++) await block(`blpop ${A} 0`);
    });
    await sim.pass();
    await sim.exec(`rpush ${A}${' job'.repeat(30)}`);
    sim.expect('I56: a request waits only for earlier clients', await finds(sim, sim.follower, LENGTH));
    sim.expect('I56: a request waits for all earlier clients', served >= 3);
    await Promise.all(workers);
  },
});
