/**
 * Tests more node failures than the erasure code tolerates. The cluster must fail requests rather than return wrong
 * data, and must recover the data that is still in memory.
 */
import { expect } from 'vitest';
import { DcacheError } from '../../src/base/errors.js';
import type { CallOptions } from '../../src/client/options.js';
import { beforeTimeout, LONG_TIMEOUT_MS } from '../support/wait-for.js';
import { eccScene, partitionOf, primaryOf, setAll, untilRedundant } from './ecc-scene.js';
import { readAll, getText, setText, type Answer, type Scene } from './harness.js';

const KEYS = Array.from({ length: 120 }, (_, i) => `key ${i}`);
const valueOf = (key: string): string => `${key} ${'v'.repeat(300)}`;
const ENTRIES = KEYS.map((key) => [key, valueOf(key)] as const);

/** Until then, a request may still find some of the shards that it needs. */
function untilTheyKnow(scene: Scene): Promise<Answer> {
  return scene.until('the two that are left know', async () => {
    const answer = await scene.cli(['kv', 'get', 'key 1', '--endpoints', scene.planOf('n2').client]);
    return answer.stderr.includes('2 of 5 nodes up, 3 needed') ? answer : undefined;
  });
}

eccScene(
  'three of five nodes that were only paused continue; once they are killed, requests fail at once and say why',
  async (scene) => {
    await scene.startAll();
    await untilRedundant(scene);
    await setAll(scene, scene.client(), ENTRIES);
    const dead = ['n1', 'n3', 'n4'];
    const alive = ['n2', 'n5'];
    for (const id of dead) scene.node(id).signal('SIGSTOP');
    await untilTheyKnow(scene);
    for (const id of dead) scene.node(id).signal('SIGCONT');
    await untilRedundant(scene);
    expect(await readAll(scene, scene.client(), KEYS)).toEqual(KEYS.map(valueOf));

    await Promise.all(dead.map((id) => scene.node(id).kill()));
    expect((await untilTheyKnow(scene)).stderr).toMatch(/^error: 2 of 5 nodes up, 3 needed/);
    for (const id of alive) {
      const client = scene.client(id);
      const ask = (call: CallOptions = {}): Promise<string[]> =>
        Promise.all(KEYS.map((key) => client.get(key, call).then(String, (error: DcacheError) => error.code)));
      await scene.until(`the leases of ${id} have expired`, async () => {
        const answers = await ask();
        return !answers.some((answer, i) => answer === valueOf(KEYS[i] ?? ''));
      });
      const call = { timeoutMs: LONG_TIMEOUT_MS };
      const failures = await beforeTimeout('the reads are refused', ask(call));
      expect(new Set(failures)).toEqual(new Set(['NOT_ENOUGH_NODES']));
      const refused = beforeTimeout('the write is refused', client.set('key 1', 'new', call));
      await expect(refused).rejects.toMatchObject({ code: 'NOT_ENOUGH_NODES', outcome: 'not-done' });
    }
    await scene.until('the status includes both', async () => {
      const status = await scene.cli(['cluster', 'status', '--endpoints', scene.planOf('n2').client]);
      return status.stdout.includes('not serving; 2 of 5 nodes up, 3 needed');
    });

    // Three nodes have lost their memory, so a read returns either the written value or an error.
    await Promise.all(dead.map((id) => scene.start(id)));
    await scene.leader();
    const client = scene.client();
    const answers = await Promise.all(
      KEYS.map((key) => client.get(key, { timeoutMs: 2_000 }).catch((error: unknown) => error)),
    );
    for (const [i, answer] of answers.entries()) {
      if (!(answer instanceof DcacheError)) expect(answer).toBe(valueOf(KEYS[i] ?? ''));
    }
  },
);

eccScene('a cluster of which every node was killed begins empty, and says that it did', async (scene) => {
  await scene.startAll();
  await untilRedundant(scene);
  await setAll(scene, scene.client(), ENTRIES);
  await Promise.all(scene.founders.map((id) => scene.node(id).kill()));
  await Promise.all(scene.founders.map((id) => scene.start(id)));

  const { map } = await untilRedundant(scene);
  expect(new Set(map?.groups.map(({ lossGeneration }) => lossGeneration))).toEqual(new Set([1]));
  for (const id of scene.founders) await scene.node(id).waitForOutput('starts empty');
  const client = scene.client();
  expect(await client.count()).toBe(0);
  await setText(client, 'fruit', 'cherry');
  expect(await getText(client, 'fruit')).toBe('cherry');
});

eccScene(
  'when three of five nodes lose their memory, no loss is declared until an operator accepts it',
  async (scene) => {
    await scene.startAll();
    const full = await untilRedundant(scene);
    await setAll(scene, scene.client(), ENTRIES);
    const dead = ['n1', 'n3', 'n4'];
    await Promise.all(dead.map((id) => scene.node(id).kill()));
    await Promise.all(dead.map((id) => scene.start(id)));
    const endpoints = ['--endpoints', scene.planOf('n2').client];

    // Nodes whose failure was noticed first may have been removed in time, or be back, so some groups may have lost
    // nothing.
    const lostGroups = await scene.until('every node says what is lost', async () => {
      const { stdout } = await scene.cli(['cluster', 'status', ...endpoints]);
      if (!scene.founders.every((id) => stdout.includes(`${id} is not serving: group`))) return undefined;
      const [, groups] =
        /data of groups? ([\d, ]+) (?:is|are) lost: more nodes failed than the erasure code tolerates/.exec(stdout) ??
        [];
      return groups?.split(', ').map(Number);
    });
    const lost = await scene.until('the map is reported', () => scene.status('n2'));
    const isLost = (key: string): boolean => lostGroups.includes(partitionOf(full, key).group);
    const lostKey = KEYS.find((key) => isLost(key) && dead.includes(primaryOf(lost, key))) ?? '';
    await expect(scene.client('n2').set(lostKey, 'new')).rejects.toMatchObject({
      code: 'DATA_LOSS',
      outcome: 'not-done',
    });
    expect((await scene.cli(['kv', 'set', lostKey, 'new', ...endpoints])).exitCode).toBe(6);

    const unasked = await scene.cli(['cluster', 'recover', '--accept-data-loss', ...endpoints]);
    expect(unasked.stdout).toMatch(/restart empty: none of their data survives/);
    expect(unasked).toMatchObject({ exitCode: 2, stderr: expect.stringContaining('pass --yes') as string });

    const accepted = await scene.cli(['cluster', 'recover', '--accept-data-loss', '--yes', '--json', ...endpoints]);
    expect(accepted).toMatchObject({ exitCode: 0 });
    const { losses } = JSON.parse(accepted.stdout) as { losses: { group: number; fates: string[] }[] };
    const after = await untilRedundant(scene, 'n2');
    const emptied = after.map?.groups.flatMap(({ id, lossGeneration }) => (lossGeneration === 1 ? [id] : []));
    expect(emptied).toEqual(losses.map(({ group }) => group).toSorted((a, b) => a - b));

    const client = scene.client();
    const found = await client.mget(KEYS);
    for (const [i, key] of KEYS.entries()) {
      const { group, position } = partitionOf(full, key);
      const fate = losses.find((loss) => loss.group === group)?.fates[position];
      expect([key, fate, found[i]]).toEqual([key, fate, fate === 'emptied' ? undefined : valueOf(key)]);
    }
    await setAll(
      scene,
      client,
      KEYS.map((key) => [key, `${key} again`]),
    );
    expect(await readAll(scene, client, KEYS)).toEqual(KEYS.map((key) => `${key} again`));

    const status = (): Promise<Answer> => scene.cli(['cluster', 'status', ...endpoints]);
    expect(await status()).toMatchObject({
      exitCode: 6,
      stdout: expect.stringContaining('lost data in a declared loss') as string,
    });
    expect((await scene.cli(['cluster', 'recover', '--acknowledge-loss', ...endpoints])).exitCode).toBe(0);
    expect(await status()).toMatchObject({ exitCode: 0, stdout: expect.not.stringContaining('lost data') as string });
  },
);

eccScene(
  'when a machine is also lost permanently and removed, each step that recover names leads to the next, up to the end',
  async (scene) => {
    await scene.startAll();
    await untilRedundant(scene);
    await setAll(scene, scene.client(), ENTRIES);
    await Promise.all(['n2', 'n3'].map((id) => scene.node(id).kill()));
    await scene.start('n2');
    await scene.leader('n1', 'n2');
    const accept = (): Promise<Answer> => scene.cli(['cluster', 'recover', '--accept-data-loss', '--yes']);
    expect((await accept()).stdout).toMatch(/- start n3 on its machine.*\n.*- or replace it with another machine/);

    expect((await scene.cli(['cluster', 'remove', 'n3'])).stdout).toContain(' --explain` shows what to do next');
    const refused = await scene.until('the loss is seen', async () => {
      const answer = await accept();
      return answer.exitCode === 3 ? answer : undefined;
    });
    expect(refused.stderr).toMatch(/readmit a node named n3 \(\S*dcache cluster add .*n3\), and start it/);
    expect(await scene.cli(['cluster', 'add', 'n3'])).toMatchObject({ exitCode: 0 });
    await scene.start('n3', { 'data-dir': 'another-machine' });
    await scene.until('the loss is accepted', async () => (await accept()).exitCode === 0);
    await scene.cli(['cluster', 'recover', '--acknowledge-loss']);
    expect(await scene.cli(['cluster', 'recover', '--wait', '2m'])).toMatchObject({ exitCode: 0 });
  },
  { mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } },
);
