/** A consumer group that an earlier release has stored keeps its pending entries through a rolling upgrade, whichever node runs a command. */
import { describe, expect, test } from 'vitest';
import { NEWEST_CLUSTER_VERSION } from '../../src/cluster/cluster-version.js';
import { SHAPES } from '../redis-clients/redis-cluster.js';
import { type Decoded, lastReply, scalarsOf } from '../support/redis-replies.js';
import { RedisSocket } from '../support/redis-socket.js';
import { type ReleaseScene, withRelease } from './release-scene.js';
import { isAtLeast, RELEASES } from './releases.js';

/** In ecc mode these have different primaries. */
const STREAMS = ['a', 'b', 'c', 'd'];
const ENTRIES_PER_READ = 60;

async function ask(scene: ReleaseScene, id: string, ...commands: readonly string[]): Promise<Decoded> {
  const socket = await RedisSocket.open(scene.planOf(id).redis);
  try {
    return await lastReply(socket, ...commands);
  } finally {
    socket.close();
  }
}

const idsIn = (reply: Decoded): string[] =>
  scalarsOf(reply)
    .map(String)
    .filter((each) => /^\d+-1$/.test(each));

async function upgrade(scene: ReleaseScene): Promise<void> {
  await scene.startAll();
  await scene.untilWhole();
  let lastId = 0;
  const expected = new Map<string, readonly string[]>();
  /** A new consumer reads new entries and acknowledges the first. Then every node must know the pending entries of every consumer. */
  const consume = async (): Promise<void> => {
    const consumer = `consumer${expected.size}`;
    const ids = Array.from({ length: ENTRIES_PER_READ }, () => `${++lastId}-1`);
    expected.set(consumer, ids.slice(1));
    for (const key of STREAMS) {
      const adds = ids.map((id) => `XADD ${key} ${id} f v`);
      expect(idsIn(await ask(scene, 'n1', ...adds, `XREADGROUP GROUP g ${consumer} STREAMS ${key} >`))).toEqual(ids);
      expect(await ask(scene, 'n3', `XACK ${key} g ${ids[0]}`)).toBe(1);
      for (const [name, pending] of expected) {
        for (const id of scene.founders)
          expect(idsIn(await ask(scene, id, `XPENDING ${key} g - + 999 ${name}`))).toEqual(pending);
      }
    }
  };

  for (const key of STREAMS) expect(await ask(scene, 'n1', `XGROUP CREATE ${key} g 0 MKSTREAM`)).toBe('OK');
  for (const id of scene.founders) {
    await consume();
    await scene.replace(id, 'this build');
    await scene.untilWhole();
  }
  await scene.until(
    'the cluster version rises',
    async () => (await scene.status('n1'))?.clusterVersion === NEWEST_CLUSTER_VERSION,
  );
  await consume();

  const all = [...expected.values()].flat();
  for (const key of STREAMS) {
    expect(idsIn(await ask(scene, 'n2', `XAUTOCLAIM ${key} g heir 0 0 COUNT 999 JUSTID`))).toEqual(all);
    expect(await ask(scene, 'n2', `XPENDING ${key} g`)).toEqual([
      all.length,
      all[0],
      all.at(-1),
      [['heir', String(all.length)]],
    ]);
    expect(await ask(scene, 'n2', `XGROUP DELCONSUMER ${key} g heir`)).toBe(all.length);
  }
}

describe.each(RELEASES.filter((old) => isAtLeast(old, '0.3.0')))('from $release', (old) => {
  test.each(SHAPES)('in %s', (_, shape) => withRelease(old, shape, upgrade));
});
