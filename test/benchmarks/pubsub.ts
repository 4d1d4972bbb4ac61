/**
 * `npm run bench -- pubsub` measures one publisher whose subscribers are spread over three nodes, alternating with one
 * Redis. The next messages are sent when all subscribers have received the previous ones. Options:
 *
 *   --rounds=5 --seconds=2     of each
 *   --subscribers=1000
 */
import Table from 'cli-table3';
import { cpuSecondsOf } from '../../src/bench/measure/proc.js';
import { median } from '../../src/bench/measure/statistics.js';
import { RedisSocket, request } from '../support/redis-socket.js';
import { isInstalled, startSystem, type System } from './redis/systems.js';
import { parseFlags } from './shared/command-line.js';

const flags = parseFlags({ rounds: '5', seconds: '2', subscribers: '1000' });
const [rounds = 0, seconds = 0, subscribers = 0] = [flags.rounds, flags.seconds, flags.subscribers].map(Number);
if (!(rounds > 0 && seconds > 0 && subscribers > 0)) throw new RangeError('all options are numbers above 0');

const TEXT = 'x'.repeat(100);
const MESSAGE_BYTES = request('message', 'news', TEXT).length;

interface Lap {
  readonly perSecond: number;
  readonly micros: number;
}

class SubscriberGroup {
  readonly system: System;
  private readonly sockets: RedisSocket[] = [];
  private missingBytes = 0;
  private onAllReceived = (): void => undefined;

  constructor(system: System) {
    this.system = system;
  }

  async subscribeAll(): Promise<void> {
    for (let i = 0; i < subscribers; i++) {
      const subscriber = await this.connect(i);
      await subscriber.ask('SUBSCRIBE', 'news');
      // Bytes are counted but not parsed, because this process shares the cores with the nodes.
      subscriber.socket.removeAllListeners('data').on('data', ({ length }) => {
        this.missingBytes -= length;
        if (this.missingBytes === 0) this.onAllReceived();
      });
    }
  }

  async lap(depth: number): Promise<Lap> {
    const publisher = await this.connect(0);
    const batch = Buffer.concat(Array.from({ length: depth }, () => request('PUBLISH', 'news', TEXT)));
    const [startMs, cpuBefore] = [performance.now(), cpuSecondsOf(this.system.pids)];
    let deliveries = 0;
    while (performance.now() < startMs + seconds * 1000) {
      this.missingBytes = depth * subscribers * MESSAGE_BYTES;
      const allReceived = new Promise<void>((resolve) => (this.onAllReceived = resolve));
      publisher.send(batch);
      for (let i = 0; i < depth; i++) {
        const reply = await publisher.reply();
        if (reply !== `:${subscribers}\r\n`) throw new Error(`${this.system.name} has answered ${reply}`);
      }
      await allReceived;
      deliveries += depth * subscribers;
    }
    const micros = (1e6 * (cpuSecondsOf(this.system.pids) - cpuBefore)) / deliveries;
    return { perSecond: (1000 * deliveries) / (performance.now() - startMs), micros };
  }

  async leave(): Promise<void> {
    for (const socket of this.sockets) socket.close();
    await this.system.stop();
  }

  private async connect(number: number): Promise<RedisSocket> {
    const { host, port } = this.system.endpoints[number % this.system.endpoints.length] ?? {};
    const socket = await RedisSocket.open(`${host}:${port}`);
    this.sockets.push(socket);
    return socket;
  }
}

const groups: SubscriberGroup[] = [];
try {
  for (const key of (['dcache', 'redis'] as const).filter(isInstalled)) {
    groups.push(new SubscriberGroup(await startSystem(key, 'ecc', new AbortController().signal)));
    await groups.at(-1)?.subscribeAll();
  }
  const head = ['deliveries a second', ...groups.map(({ system }) => system.name), 'of Redis, round by round'];
  const table = new Table({ head, style: { head: [], border: [] } });
  for (const depth of [1, 16]) {
    const laps = groups.map((): Lap[] => []);
    for (let round = 0; round < rounds; round++) {
      for (const [i, group] of groups.entries()) laps[i]?.push(await group.lap(depth));
    }
    const cells = laps.map((own) => {
      const perSecond = Math.round(median(own.map((lap) => lap.perSecond))).toLocaleString('en');
      return `${perSecond} (${median(own.map((lap) => lap.micros)).toFixed(2)} µs)`;
    });
    const [ours = [], theirs = []] = laps;
    const ratios = theirs.map((lap, i) => ((ours[i]?.perSecond ?? NaN) / lap.perSecond).toFixed(2));
    table.push([depth === 1 ? 'one at a time' : `${depth} in a pipeline`, ...cells, ratios.join(' ')]);
  }
  console.log(table.toString());
} finally {
  for (const group of groups) await group.leave();
}
