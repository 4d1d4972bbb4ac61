/** Large documents that an earlier release has stored in compressed pages take updates after an upgrade (I121). */
import { describe, expect, test } from 'vitest';
import { SHAPES } from '../redis-clients/redis-cluster.js';
import { documents } from '../support/documents.js';
import { RedisSocket } from '../support/redis-socket.js';
import { type ReleaseScenario, withRelease } from './release-scenario.js';
import { isAtLeast, NEEDS_RELEASES, RELEASES } from './releases.js';

async function upgrade(scenario: ReleaseScenario): Promise<void> {
  const ask = async (id: string, ...words: string[]): Promise<string> => {
    const socket = await RedisSocket.open(scenario.planOf(id).redis);
    return socket.ask(...words).finally(() => socket.close());
  };
  const rowsOf = (seed: number, bytes: number): string[] => documents(seed, bytes).split('\n').slice(0, -1);
  const all = [66_000, 300_000, 1_500_000].flatMap((bytes) =>
    ['busy', 'untouched'].map((name) => ({ key: `${name} ${bytes}`, rows: rowsOf(bytes, bytes) })),
  );
  const expectTexts = async (id: string): Promise<void> => {
    for (const { key, rows } of all)
      expect((await ask(id, 'JSON.GET', key)).split('\r\n')[1] === `[${rows.join()}]`, key).toBe(true);
  };
  const update = async (id: string, prefix: string): Promise<void> => {
    for (const { key, rows } of all.filter((each) => each.key.startsWith(prefix))) {
      expect(await ask(id, 'JSON.ARRINSERT', key, '.', '50', '7')).toBe(`:${rows.length + 1}\r\n`);
      expect(await ask(id, 'JSON.DEL', key, '$[20:40]')).toBe(':20\r\n');
      rows.splice(50, 0, '7');
      rows.splice(20, 20);
    }
    await expectTexts(id);
  };

  await scenario.startAll();
  await scenario.untilFullyRedundant();
  for (const { key, rows } of all) await ask('n1', 'JSON.SET', key, '$', `[${rows.join()}]`);
  for (let i = 0; i < 1_000; i++) await ask('n1', 'SET', `sample ${i}`, documents(i, 4_000));
  await scenario.until('the documents are compressed', async () => {
    const { nodes, map } = await scenario.untilServing();
    const live = nodes.map(({ bytesFor }) => bytesFor['live'] ?? Infinity);
    return (map === undefined ? Math.max(...live) : live.reduce((sum, each) => sum + each)) < 2_600_000;
  });
  await scenario.upgradeAfterStop();
  for (const id of scenario.founders) await update(id, 'busy');
  await update('n1', '');
  for (const id of scenario.founders) {
    const others = scenario.founders.filter((other) => other !== id);
    await scenario.node(id).kill();
    await scenario.untilServing(...others);
    await update(others[0]!, '');
    await scenario.start(id);
    await scenario.untilFullyRedundant();
  }
  await expectTexts('n3');
}

describe.each(RELEASES.filter((old) => isAtLeast(old, '0.7.0')))('from $release', NEEDS_RELEASES, (old) => {
  test.each(SHAPES)('in %s', (_, shape) => withRelease(old, shape, upgrade));
});
