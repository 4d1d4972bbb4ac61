/**
 * Subscribes to keyspace events and to a channel, while another client writes new keys and publishes. Faults may lose
 * messages, but none arrives twice on a connection or for a refused command, and all arrive once the cluster has healed (I25).
 */
import { decodeReply, scalarsOf } from '../../support/redis-replies.js';
import { NO_REPLY, outcomeOf } from '../redis/redis-client.js';
import type { Workload } from './workload.js';

const SUBSCRIBE = [
  ['HELLO', '3'],
  ['PSUBSCRIBE', '__keyspace@0__:event *'],
  ['PSUBSCRIBE', 'news'],
];

export const EVENTS: Workload = {
  name: 'events',
  cannotBear: ['the Map store'],
  causes: ['keyspace events'],
  covers: [],
  start(run) {
    const { prng, world, fail } = run;
    const wasDisturbed = world.disturbances.fromNow();
    const [received, refused] = [new Set<string>(), new Set<string>()];
    // A message that is delayed on its way to another node may reach the next connection too.
    const onConnection = new Set<string>();
    const onPush = (push: string): void => {
      const [kind, , channel, text] = scalarsOf(decodeReply(`*${push.slice(1)}`));
      if (kind !== 'pmessage') return;
      const message = `${String(channel).replace('__keyspace@0__:', '')} ${text}`;
      if (onConnection.has(message) && !wasDisturbed('event ')) fail('a message arrives at most once', message);
      for (const messages of [received, onConnection]) messages.add(message);
      world.reach.count('events and messages received');
    };
    const [writer, subscriber] = [run.redisClient(), run.redisClient({ onPush, onClosed: () => onConnection.clear() })];
    let [count, isEnabled] = [0, false];

    /** Returns the messages that its commands must cause, or undefined if one of them has failed. */
    const round = async (): Promise<readonly string[] | undefined> => {
      isEnabled ||= (await writer.ask('CONFIG', 'SET', 'notify-keyspace-events', 'KA')) === '+OK\r\n';
      for (const words of subscriber.isConnected ? [] : SUBSCRIBE) {
        if (!(await subscriber.ask(...words)).startsWith('-')) continue;
        subscriber.close();
        break;
      }
      const key = `event ${count++}`;
      const steps: readonly (readonly [string, ...string[]])[] = [
        [`${key} set`, 'SET', key, 'value'],
        [`${key} append`, 'APPEND', key, 'more'],
        prng.chance(1, 2) ? [`${key} del`, 'DEL', key] : [`${key} expired`, 'PEXPIRE', key, '30'],
        [`news ${key}`, 'PUBLISH', 'news', key],
      ];
      const replies = await writer.send(steps.map((step) => step.slice(1)));
      const outcomes = steps.map((_, i) => outcomeOf(replies[i] ?? NO_REPLY));
      for (const [i, [message]] of steps.entries()) if (outcomes[i] === 'not-done') refused.add(message);
      return outcomes.every((outcome) => outcome === 'done') ? steps.map(([message]) => message) : undefined;
    };

    run.loop(round, 2 * run.thinkMs);
    return async () => {
      await run.until('events or messages do not arrive', async () => {
        const expected = await round();
        await run.pause(500);
        return expected?.every((message) => received.has(message)) === true;
      });
      for (const message of refused) if (received.has(message)) fail('a refused command causes no event', message);
    };
  },
};
