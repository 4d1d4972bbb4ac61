/** Collections and consumer groups that an earlier release has stored stay intact when this build writes to them. */
import { describe, expect, test } from 'vitest';
import { SHAPES } from '../redis-clients/redis-cluster.js';
import { type Decoded, lastReply, scalarsOf } from '../support/redis-replies.js';
import { RedisSocket } from '../support/redis-socket.js';
import { type ReleaseScenario, withRelease } from './release-scenario.js';
import { isAtLeast, NEEDS_RELEASES, RELEASES } from './releases.js';

/** In ecc mode these have different primaries. */
const STREAMS = ['a', 'b', 'c', 'd'];
const ENTRIES_PER_READ = 60;

/** Returns the last reply. The commands are not pipelined, because release 0.3.0 may reorder them. */
async function ask(scenario: ReleaseScenario, id: string, ...commands: readonly string[]): Promise<Decoded> {
  const socket = await RedisSocket.open(scenario.planOf(id).redis);
  try {
    let reply: Decoded = null;
    for (const command of commands) reply = await lastReply(socket, command);
    return reply;
  } finally {
    socket.close();
  }
}

const idsIn = (reply: Decoded): string[] =>
  scalarsOf(reply)
    .map(String)
    .filter((each) => /^\d+-1$/.test(each));

/** A list, a hash, and a large and a small sorted set, which all grow and lose elements at both ends. */
class Collections {
  private elements: string[] = [];
  private next = 0;

  async change(scenario: ReleaseScenario): Promise<void> {
    const added = Array.from({ length: 200 }, () => `${1e12 + this.next++}`);
    const all = [...this.elements, ...added];
    const pairs = added.map((each) => `${each} ${each}`);
    this.elements = all.slice(1, -10);
    const removed = [all[0], ...all.slice(-10)].join(' ');
    await ask(scenario, 'n1', `RPUSH list ${added.join(' ')}`, 'LPOP list', 'RPOP list 10');
    await ask(scenario, 'n2', `HSET hash ${pairs.join(' ')}`, `HDEL hash ${removed}`);
    await ask(scenario, 'n3', `ZADD large ${pairs.join(' ')}`, `ZREM large ${removed}`, `ZADD small ${this.next} last`);
    await this.expectOn(scenario, scenario.founders);
  }

  /** Returns inline commands that rewrite some elements, and leave the same contents however many of them take effect. */
  rewrites(): string {
    const rewrite = (each: string, i: number): string =>
      `LSET list ${i} ${each}\r\nHSET hash ${each} ${each}\r\n` +
      `MULTI\r\nZREM large ${each}\r\nZADD large ${each} ${each}\r\nEXEC\r\n`;
    return this.elements.slice(0, 100).map(rewrite).join('');
  }

  async expectOn(scenario: ReleaseScenario, ids: readonly string[]): Promise<void> {
    for (const id of ids) {
      expect(await ask(scenario, id, 'LRANGE list 0 -1')).toEqual(this.elements);
      expect(await ask(scenario, id, 'ZRANGE large 0 -1')).toEqual(this.elements);
      expect(await ask(scenario, id, `HMGET hash ${this.elements.join(' ')}`)).toEqual(this.elements);
      expect(await ask(scenario, id, 'ZSCORE small last')).toBe(`${this.next}`);
    }
  }

  async expectInDump(scenario: ReleaseScenario): Promise<void> {
    const { stdout, stderr } = await scenario.cli(['kv', 'dump']);
    const { elements } = this;
    const byName = Object.fromEntries(elements.map((each) => [each, each]));
    const records = stdout
      .trim()
      .split('\n')
      .map((line): unknown => JSON.parse(line));
    for (const record of [{ list: elements }, { hash: byName }, { zset: byName }, { zset: { last: `${this.next}` } }])
      expect(records, stderr).toContainEqual(expect.objectContaining(record));
  }
}

/** Each write converts a few buckets and pages, so the node dies while the collections have parts in both layouts. */
async function killDuringConversion(scenario: ReleaseScenario, collections: Collections): Promise<void> {
  const id = await scenario.leader(...scenario.founders);
  const [node, socket] = [scenario.node(id), await RedisSocket.open(scenario.planOf(id).redis)];
  socket.send(collections.rewrites());
  for (let i = 0; i < 30; i++) expect(await socket.reply()).not.toMatch(/^-/);
  node.signal('SIGKILL');
  await node.exited;
  socket.close();
  const survivors = scenario.founders.filter((other) => other !== id);
  await scenario.untilServing(...survivors);
  await collections.expectOn(scenario, survivors);
  await scenario.start(id);
  await scenario.untilFullyRedundant();
}

async function upgrade(scenario: ReleaseScenario): Promise<void> {
  await scenario.startAll();
  await scenario.untilFullyRedundant();
  const collections = new Collections();
  let lastId = 0;
  const expected = new Map<string, readonly string[]>();
  /** A new consumer reads new entries and acknowledges the first. Then every node must know the pending entries of every consumer. */
  const consume = async (): Promise<void> => {
    const consumer = `consumer${expected.size}`;
    const ids = Array.from({ length: ENTRIES_PER_READ }, () => `${++lastId}-1`);
    expected.set(consumer, ids.slice(1));
    for (const key of STREAMS) {
      const adds = ids.map((id) => `XADD ${key} ${id} f v`);
      expect(idsIn(await ask(scenario, 'n1', ...adds, `XREADGROUP GROUP g ${consumer} STREAMS ${key} >`))).toEqual(ids);
      expect(await ask(scenario, 'n3', `XACK ${key} g ${ids[0]}`)).toBe(1);
      for (const [name, pending] of expected) {
        for (const id of scenario.founders)
          expect(idsIn(await ask(scenario, id, `XPENDING ${key} g - + 999 ${name}`))).toEqual(pending);
      }
    }
  };

  for (const key of STREAMS) expect(await ask(scenario, 'n1', `XGROUP CREATE ${key} g 0 MKSTREAM`)).toBe('OK');
  for (let round = 0; round < 3; round++) {
    await consume();
    await collections.change(scenario);
  }
  await scenario.upgradeAfterStop();
  await killDuringConversion(scenario, collections);
  await consume();
  await collections.change(scenario);
  await collections.expectInDump(scenario);

  const all = [...expected.values()].flat();
  for (const key of STREAMS) {
    expect(idsIn(await ask(scenario, 'n2', `XAUTOCLAIM ${key} g heir 0 0 COUNT 999 JUSTID`))).toEqual(all);
    expect(await ask(scenario, 'n2', `XPENDING ${key} g`)).toEqual([
      all.length,
      all[0],
      all.at(-1),
      [['heir', String(all.length)]],
    ]);
    expect(await ask(scenario, 'n2', `XGROUP DELCONSUMER ${key} g heir`)).toBe(all.length);
  }
}

describe.each(RELEASES.filter((old) => isAtLeast(old, '0.3.0')))('from $release', NEEDS_RELEASES, (old) => {
  test.each(SHAPES)('in %s', (_, shape) => withRelease(old, shape, upgrade));
});
