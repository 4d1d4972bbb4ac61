/** Runs a Redis port in front of three ecc nodes in virtual time, and counts the work that requests cause. */
import { setImmediate as nextIteration } from 'node:timers/promises';
import { ByteWriter } from '../../../src/base/byte-writer.js';
import { NULL_LOGGER } from '../../../src/base/log.js';
import { partitionOfSlot, slotOf } from '../../../src/base/slots.js';
import { writeAnswer } from '../../../src/protocol/codecs/answer-codec.js';
import { LazyFree } from '../../../src/core/store/collections/lazy-free.js';
import { Cleaner } from '../../../src/core/store/reclaim/cleaner.js';
import { NO_LIMIT } from '../../../src/core/store/reclaim/memory-limiter.js';
import type { Caller, KvReply } from '../../../src/protocol/replies.js';
import { requestBytes } from '../../../src/protocol/request-sizes.js';
import type { KvRequest } from '../../../src/protocol/requests.js';
import { PartitionStore } from '../../../src/core/store/segments/partition-store.js';
import { KeyWatch } from '../../../src/core/store/watch/key-watch.js';
import { NodeScripts } from '../../../src/redis/server/node-scripts.js';
import { topologyOf } from '../../../src/service/topology.js';
import { VirtualNodes } from '../../actors/ecc/virtual-nodes.js';
import { newMap } from '../../core/cluster/some-maps.js';
import { execute } from '../../support/callers.js';
import { FakeRedisPort } from '../../support/fake-redis-port.js';
import { type RedisSocket, request } from '../../support/redis-socket.js';

export interface Work {
  /** Accesses to records of any store. */
  readonly records: number;
  /** The log entries that primaries send to replicas. */
  readonly loggedBytes: number;
  /** The requests and replies between nodes. */
  readonly sentBytes: number;
}

/** Hash tags of different partitions, whose primaries are n1, n2, n3, and then the same again. */
export const TAGS: readonly string[] = [0, 1].flatMap((position) =>
  [0, 1, 2].map((node) => {
    for (let i = 0; ; i++) {
      const found = partitionOfSlot(slotOf(Buffer.from(`t${i}`)), 3, 2);
      if (found.position === position && (found.group + position) % 3 === node) return `{t${i}}`;
    }
  }),
);

function replyBytes(reply: KvReply): number {
  if (reply.type === 'pinned') return reply.value.bytes;
  if (reply.type === 'rejected') return reply.message.length;
  const writer = new ByteWriter();
  writeAnswer(writer, reply);
  return writer.length;
}

class CountingNodes extends VirtualNodes {
  sentBytes = 0;

  override forward(address: string, request: KvRequest, timeoutMs: number, caller: Caller): void {
    this.sentBytes += requestBytes(request);
    super.forward(address, request, timeoutMs, {
      onReply: (reply) => {
        this.sentBytes += replyBytes(reply);
        caller.onReply(reply);
      },
      onFailure: (error) => caller.onFailure(error),
    });
  }
}

export class CountedCluster {
  readonly nodes: CountingNodes;
  private readonly port: FakeRedisPort;
  private readonly client: RedisSocket;
  private readonly restorers: (() => void)[] = [];
  private records = 0;
  private freeingSteps = 0;

  private constructor(nodes: CountingNodes, port: FakeRedisPort, client: RedisSocket) {
    this.nodes = nodes;
    this.port = port;
    this.client = client;
    this.intercept(PartitionStore.prototype, 'tryReadAt', (call) => {
      this.records++;
      return call();
    });
    // Lazy freeing and cleaning are background work, which would be charged to whichever request coincides with it.
    this.intercept(LazyFree.prototype, 'step', (call) => {
      const { records } = this;
      const freed = call();
      if (this.records > records) this.freeingSteps++;
      this.records = records;
      return freed;
    });
    for (const name of ['step', 'stepInOne', 'vacateOpen', 'shrink', 'needsCompaction'] as const)
      this.intercept(Cleaner.prototype, name, () => false);
  }

  /** Wraps a method. A spy of Vitest would keep the arguments of millions of calls. */
  private intercept<Target extends object>(
    target: Target,
    name: keyof Target & string,
    around: (call: () => unknown) => unknown,
  ): void {
    const method = target[name] as (...args: unknown[]) => unknown;
    Reflect.set(target, name, function (this: Target, ...args: unknown[]): unknown {
      return around(() => method.apply(this, args));
    });
    this.restorers.push(() => Reflect.set(target, name, method));
  }

  static async start(rules = NO_LIMIT): Promise<CountedCluster> {
    const startMs = Date.now();
    const nodes: CountingNodes = new CountingNodes(
      3,
      () => rules,
      () => {
        const watch = new KeyWatch();
        const { engine } = new NodeScripts(NULL_LOGGER, watch);
        engine.clusterId = () => nodes.node(1).side.currentView?.clusterId ?? '';
        return { watch, scripts: engine, wallMs: () => startMs };
      },
    );
    await nodes.updateMap(5, newMap(2, 1));
    const port = await FakeRedisPort.open((request, timeoutMs) => execute(nodes.node(1).side, request, timeoutMs));
    port.cache.setTopology(topologyOf('ecc', nodes.node(1).side));
    return new CountedCluster(nodes, port, await port.connect());
  }

  set alwaysStages(alwaysStages: boolean) {
    Object.assign(this.port.node, { alwaysStages });
  }

  /** Sends commands at once, and returns the last reply. It rejects if any reply contains an error. */
  async run(commands: readonly (readonly (string | Uint8Array)[])[]): Promise<string> {
    this.client.send(Buffer.concat(commands.map((words) => request(...words))));
    let reply = '';
    for (const words of commands) {
      reply = await this.drive(this.client.reply());
      if (/(^|\r\n)-[A-Z]{3}/.test(reply)) throw new Error(`${words.join(' ').slice(0, 80)}: ${reply.slice(0, 200)}`);
    }
    return reply;
  }

  /** Sends a command, and returns its reply, which may be an error. */
  ask(words: readonly Uint8Array[]): Promise<string> {
    this.client.send(request(...words));
    return this.drive(this.client.reply());
  }

  /** Counts until the effects are applied everywhere. */
  async count(commands: Parameters<CountedCluster['run']>[0]): Promise<Work> {
    await this.settle();
    const before = this.totals;
    await this.run(commands);
    await this.nodes.scheduler.advance(5);
    const { records, loggedBytes, sentBytes } = this.totals;
    return {
      records: records - before.records,
      loggedBytes: loggedBytes - before.loggedBytes,
      sentBytes: sentBytes - before.sentBytes,
    };
  }

  /** Returns how often the commands call a method. */
  async countCalls<Target extends object>(
    target: Target,
    name: keyof Target & string,
    commands: Parameters<CountedCluster['run']>[0],
  ): Promise<number> {
    await this.settle();
    let calls = 0;
    this.intercept(target, name, (call) => {
      calls++;
      return call();
    });
    await this.run(commands).finally(this.restorers.pop());
    return calls;
  }

  async stop(): Promise<void> {
    for (const restore of this.restorers) restore();
    await this.port.close();
    for (const { side } of this.nodes.nodes) side.stop();
  }

  private get totals(): Work {
    return { records: this.records, loggedBytes: this.nodes.loggedBytes, sentBytes: this.nodes.sentBytes };
  }

  private async settle(): Promise<void> {
    for (let before = -1; before !== this.freeingSteps;) {
      before = this.freeingSteps;
      await this.nodes.scheduler.advance(50);
    }
  }

  private async drive(reply: Promise<string>): Promise<string> {
    const state = { isPending: true };
    const done = (): boolean => (state.isPending = false);
    reply.then(done, done);
    for (await nextIteration(); state.isPending;) await this.nodes.scheduler.advance(1);
    return reply;
  }
}
