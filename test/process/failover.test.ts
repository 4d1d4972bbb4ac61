/**
 * Tests what the client library reports when the leader dies with requests in flight. There are exactly three outcomes.
 */
import { expect } from 'vitest';
import { DcacheError } from '../../src/base/errors.js';
import type { DcacheClient } from '../../src/client/client.js';
import { RedisSocket } from '../support/redis-socket.js';
import { retryTransient } from '../support/retry-transient.js';
import { scenario, type Scenario } from './harness.js';

const IN_FLIGHT = 64;

interface Counts {
  done: number;
  unknown: number;
}

/** Increments `key` until `stopped`, and counts the outcomes. Any error other than a DcacheError fails the test. */
async function count(client: DcacheClient, key: string, counts: Counts, stopped: () => boolean): Promise<void> {
  while (!stopped()) {
    try {
      await client.increment(key);
      counts.done++;
    } catch (error) {
      if (!(error instanceof DcacheError)) throw error;
      if (error.outcome === 'unknown') counts.unknown++;
    }
  }
}

/**
 * Runs 64 instances of `worker` while the leader is killed, and until `progress` has advanced further. A failed worker
 * fails the test.
 */
async function duringFailover(
  scenario: Scenario,
  progress: () => number,
  worker: (stopped: () => boolean) => Promise<void>,
): Promise<void> {
  let stopped = false;
  const leader = await scenario.leader();
  const workers = Array.from({ length: IN_FLIGHT }, () => worker(() => stopped));
  const play = async (): Promise<void> => {
    try {
      await scenario.until('500 requests have completed', () => progress() >= 500);
      await scenario.node(leader).kill();
      const atKill = progress();
      await scenario.until('requests continue', () => progress() >= atKill + 500);
    } finally {
      stopped = true;
    }
  };
  await Promise.all([play(), ...workers]);
}

scenario('increments in flight when the leader is killed count exactly once', async (scenario) => {
  await scenario.startAll();
  const client = scenario.client();
  const counts: Counts = { done: 0, unknown: 0 };
  await duringFailover(
    scenario,
    () => counts.done,
    (stopped) => count(client, 'counter', counts, stopped),
  );
  expect(counts).toEqual({ done: Number(await client.get('counter')), unknown: 0 });
});

scenario('reads in flight when the leader is killed are sent again by the client: none fails', async (scenario) => {
  await scenario.startAll();
  const client = scenario.client();
  await retryTransient(() => client.set('colour', 'red'));
  let read = 0;
  await duringFailover(
    scenario,
    () => read,
    async (stopped) => {
      while (!stopped()) {
        expect(await client.get('colour')).toBe('red');
        read++;
      }
    },
  );
});

scenario('keyspace notifications can be set while the leader is paused', async (scenario) => {
  await scenario.startAll();
  const leader = await scenario.leader();
  const socket = await RedisSocket.open(scenario.planOf(leader === 'n1' ? 'n2' : 'n1').redis);
  const set = (letters: string): Promise<string> => socket.ask('CONFIG', 'SET', 'notify-keyspace-events', letters);
  expect(await set('gK')).toBe('+OK\r\n');
  scenario.node(leader).signal('SIGSTOP');
  expect([await set('xK'), await set('xE')]).toEqual(['+OK\r\n', '+OK\r\n']);
  scenario.node(leader).signal('SIGCONT');
  await scenario.untilServing();
  expect(await socket.ask('CONFIG', 'GET', 'notify-keyspace-events')).toContain('\r\nxE\r\n');
  socket.close();
});
