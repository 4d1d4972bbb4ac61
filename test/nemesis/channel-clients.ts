/**
 * Runs a publisher and a subscriber on each node for the duration of a round. A publisher writes a number to its key
 * and publishes it, in three ways within one pipeline. A subscriber that receives it reads the key. Nothing is sent
 * twice: when a connection closes, a new client replaces it.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { Redis } from 'ioredis';
import type { Received, Published, Subscription } from './messages.js';

const PAUSE_MS = 50;
const SCRIPT = "redis.call('SET', KEYS[1], ARGV[1]) redis.call('PUBLISH', KEYS[1], ARGV[1])";

export class ChannelClients {
  readonly published: Published[] = [];
  readonly subscriptions: Subscription[] = [];
  private readonly prefix: string;
  private readonly open = new Set<Redis>();
  private readonly lanes: Promise<void>[];
  private publishers = 0;
  private isStopped = false;

  /** @param endpoints Redis ports by node. @param prefix of keys and channels */
  constructor(endpoints: ReadonlyMap<string, string>, prefix: string) {
    this.prefix = prefix;
    this.lanes = [...endpoints].flatMap(([node, address]) => [
      this.repeat(address, (connect) => this.publish(node, connect())),
      this.repeat(address, (connect) => this.listen(node, connect(), connect())),
    ]);
  }

  async stop(): Promise<void> {
    this.isStopped = true;
    for (const client of this.open) client.disconnect();
    await Promise.all(this.lanes);
  }

  private async repeat(address: string, work: (connect: () => Redis) => Promise<void>): Promise<void> {
    while (!this.isStopped) {
      const own: Redis[] = [];
      await work(() => {
        const client = new Redis(`redis://${address}`, { retryStrategy: () => null, enableReadyCheck: false });
        own.push(client);
        this.open.add(client);
        return client.on('error', () => undefined); // the pending request fails too
      });
      for (const client of own) {
        client.disconnect();
        this.open.delete(client);
      }
      await pause(4 * PAUSE_MS);
    }
  }

  /** Publishes until something fails, since a write with an unknown outcome might later reset the key. */
  private async publish(node: string, client: Redis): Promise<void> {
    const key = `${this.prefix}${++this.publishers}`;
    const send = async (number: number, ask: (text: string) => Promise<readonly unknown[]>): Promise<Published> => {
      const message: Published = { publisher: key, number, node, sentAtMs: performance.now() };
      this.published.push(message);
      const [written, receivers] = (await answerOf(ask(String(number)))) ?? [];
      if (written === 'OK') message.answeredAtMs = performance.now();
      if (typeof receivers === 'number') message.receivers = receivers;
      return message;
    };
    for (let number = 1; !this.isStopped; number += 3) {
      const sent = await Promise.all([
        send(number, (text) => client.eval(SCRIPT, 1, key, text).then(() => ['OK'])),
        send(number + 1, (text) => Promise.all([client.set(key, text), client.publish(key, text)])),
        send(number + 2, async (text) => {
          const replies = await client.multi().set(key, text).publish(key, text).exec();
          return replies?.every(([error]) => error === null) === true ? replies.map(([, reply]) => reply) : [];
        }),
      ]);
      for (const message of sent) {
        if (message.answeredAtMs === undefined) return;
        message.isWritten = true;
      }
      await pause(PAUSE_MS);
    }
  }

  private async listen(node: string, client: Redis, reader: Redis): Promise<void> {
    const received: Received[] = [];
    let isReading = false;
    client.on('pmessage', (_, publisher, text) => {
      const one: Received = { publisher, number: Number(text) };
      received.push(one);
      if (isReading) return;
      isReading = true;
      void answerOf(reader.get(publisher)).then((value) => {
        isReading = false;
        if (value !== undefined) one.read = Number(value);
      });
    });
    if ((await answerOf(client.psubscribe(`${this.prefix}*`))) === undefined) return;
    const subscription = { node, fromMs: performance.now(), untilMs: 0, received };
    this.subscriptions.push(subscription);
    for (let askedAtMs = 0; (await answerOf(client.ping())) !== undefined; askedAtMs = performance.now()) {
      subscription.untilMs = askedAtMs;
      await pause(PAUSE_MS);
    }
  }
}

/**
 * Returns undefined if the request is refused or its connection closes. Faults cause both, and the history then has no
 * reply.
 */
function answerOf<Answer>(request: Promise<Answer>): Promise<Answer | undefined> {
  return request.catch(() => undefined);
}
