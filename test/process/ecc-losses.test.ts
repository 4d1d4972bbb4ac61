/**
 * Tests more node failures than the erasure code tolerates. The cluster must fail requests rather than return wrong
 * data, and must recover the data that is still in memory.
 */
import { expect } from 'vitest';
import { DcacheError } from '../../src/base/errors.js';
import type { CallOptions } from '../../src/client/options.js';
import { beforeTimeout, LONG_TIMEOUT_MS } from '../support/wait-for.js';
import { eccScenario, partitionOf, primaryOf, setAll, untilRedundant } from './ecc-scenario.js';
import { readAll, getText, setText, type CliResult, type Scenario } from './harness.js';

const KEYS = Array.from({ length: 120 }, (_, i) => `key ${i}`);
const valueOf = (key: string): string => `${key} ${'v'.repeat(300)}`;
const ENTRIES = KEYS.map((key) => [key, valueOf(key)] as const);

/** Until then, a request may still find some of the shards that it needs. */
function untilLossDetected(scenario: Scenario): Promise<CliResult> {
  return scenario.until('the two remaining nodes detect the failure', async () => {
    const answer = await scenario.cli(['kv', 'get', 'key 1', '--endpoints', scenario.planOf('n2').client]);
    return answer.stderr.includes('2 of 5 nodes up, 3 needed') ? answer : undefined;
  });
}

eccScenario(
  'three of five nodes that were only paused continue; once they are killed, requests fail at once and say why',
  async (scenario) => {
    await scenario.startAll({ persist: 'stop' });
    await untilRedundant(scenario);
    await setAll(scenario, scenario.client(), ENTRIES);
    const dead = ['n1', 'n3', 'n4'];
    const alive = ['n2', 'n5'];
    for (const id of dead) scenario.node(id).signal('SIGSTOP');
    await untilLossDetected(scenario);
    for (const id of dead) scenario.node(id).signal('SIGCONT');
    await untilRedundant(scenario);
    expect(await readAll(scenario, scenario.client(), KEYS)).toEqual(KEYS.map(valueOf));

    await Promise.all(dead.map((id) => scenario.node(id).kill()));
    expect((await untilLossDetected(scenario)).stderr).toMatch(/^error: 2 of 5 nodes up, 3 needed/);
    for (const id of alive) {
      const client = scenario.client(id);
      const ask = (call: CallOptions = {}): Promise<string[]> =>
        Promise.all(KEYS.map((key) => client.get(key, call).then(String, (error: DcacheError) => error.code)));
      await scenario.until(`the leases of ${id} have expired`, async () => {
        const answers = await ask();
        return !answers.some((answer, i) => answer === valueOf(KEYS[i] ?? ''));
      });
      const call = { timeoutMs: LONG_TIMEOUT_MS };
      const failures = await beforeTimeout('the reads are refused', ask(call));
      expect(new Set(failures)).toEqual(new Set(['NOT_ENOUGH_NODES']));
      const refused = beforeTimeout('the write is refused', client.set('key 1', 'new', call));
      await expect(refused).rejects.toMatchObject({ code: 'NOT_ENOUGH_NODES', outcome: 'not-done' });
    }
    await scenario.until('the status includes both', async () => {
      const status = await scenario.cli(['cluster', 'status', '--endpoints', scenario.planOf('n2').client]);
      return status.stdout.includes('not serving; 2 of 5 nodes up, 3 needed');
    });

    // Three nodes have lost their memory, so a read returns either the written value or an error.
    await Promise.all(dead.map((id) => scenario.start(id)));
    await scenario.leader();
    const client = scenario.client();
    const answers = await Promise.all(
      KEYS.map((key) => client.get(key, { timeoutMs: 2_000 }).catch((error: unknown) => error)),
    );
    for (const [i, answer] of answers.entries()) {
      if (!(answer instanceof DcacheError)) expect(answer).toBe(valueOf(KEYS[i] ?? ''));
    }
  },
);

eccScenario(
  'a cluster without journals begins empty after all nodes were killed, and says that it did',
  async (scenario) => {
    await scenario.startAll({ persist: 'stop' });
    await untilRedundant(scenario);
    await setAll(scenario, scenario.client(), ENTRIES);
    await Promise.all(scenario.founders.map((id) => scenario.node(id).kill()));
    await Promise.all(scenario.founders.map((id) => scenario.start(id)));

    const { map } = await untilRedundant(scenario);
    expect(new Set(map?.groups.map(({ lossGeneration }) => lossGeneration))).toEqual(new Set([1]));
    for (const id of scenario.founders) await scenario.node(id).waitForOutput('starts empty');
    const client = scenario.client();
    expect(await client.count()).toBe(0);
    await setText(client, 'fruit', 'cherry');
    expect(await getText(client, 'fruit')).toBe('cherry');
  },
);

eccScenario(
  'when three of five nodes lose their memory, no loss is declared until an operator accepts it',
  async (scenario) => {
    await scenario.startAll({ persist: 'stop' });
    const full = await untilRedundant(scenario);
    await setAll(scenario, scenario.client(), ENTRIES);
    const dead = ['n1', 'n3', 'n4'];
    await Promise.all(dead.map((id) => scenario.node(id).kill()));
    await Promise.all(dead.map((id) => scenario.start(id)));
    const endpoints = ['--endpoints', scenario.planOf('n2').client];

    // Nodes whose failure was noticed first may have been removed in time, or be back, so some groups may have lost
    // nothing.
    const lostGroups = await scenario.until('every node reports the data loss', async () => {
      const { stdout } = await scenario.cli(['cluster', 'status', ...endpoints]);
      if (!scenario.founders.every((id) => stdout.includes(`${id} is not serving: group`))) return undefined;
      const [, groups] =
        /data of groups? ([\d, ]+) (?:is|are) lost: more nodes failed than the erasure code tolerates/.exec(stdout) ??
        [];
      return groups?.split(', ').map(Number);
    });
    const lost = await scenario.until('the map is reported', () => scenario.status('n2'));
    const isLost = (key: string): boolean => lostGroups.includes(partitionOf(full, key).group);
    const lostKey = KEYS.find((key) => isLost(key) && dead.includes(primaryOf(lost, key))) ?? '';
    await expect(scenario.client('n2').set(lostKey, 'new')).rejects.toMatchObject({
      code: 'DATA_LOSS',
      outcome: 'not-done',
    });
    expect((await scenario.cli(['kv', 'set', lostKey, 'new', ...endpoints])).exitCode).toBe(6);

    const unconfirmed = await scenario.cli(['cluster', 'recover', '--accept-data-loss', ...endpoints]);
    expect(unconfirmed.stdout).toMatch(/restart empty: none of their data survives/);
    expect(unconfirmed).toMatchObject({ exitCode: 2, stderr: expect.stringContaining('pass --yes') as string });

    const accepted = await scenario.cli(['cluster', 'recover', '--accept-data-loss', '--yes', '--json', ...endpoints]);
    expect(accepted).toMatchObject({ exitCode: 0 });
    const { losses } = JSON.parse(accepted.stdout) as { losses: { group: number; fates: string[] }[] };
    const after = await untilRedundant(scenario, 'n2');
    const emptied = after.map?.groups.flatMap(({ id, lossGeneration }) => (lossGeneration === 1 ? [id] : []));
    expect(emptied).toEqual(losses.map(({ group }) => group).toSorted((a, b) => a - b));

    const client = scenario.client();
    const found = await client.mget(KEYS);
    for (const [i, key] of KEYS.entries()) {
      const { group, position } = partitionOf(full, key);
      const fate = losses.find((loss) => loss.group === group)?.fates[position];
      expect([key, fate, found[i]]).toEqual([key, fate, fate === 'emptied' ? undefined : valueOf(key)]);
    }
    await setAll(
      scenario,
      client,
      KEYS.map((key) => [key, `${key} again`]),
    );
    expect(await readAll(scenario, client, KEYS)).toEqual(KEYS.map((key) => `${key} again`));

    const status = (): Promise<CliResult> => scenario.cli(['cluster', 'status', ...endpoints]);
    expect(await status()).toMatchObject({
      exitCode: 6,
      stdout: expect.stringContaining('lost data in a declared loss') as string,
    });
    expect((await scenario.cli(['cluster', 'recover', '--acknowledge-loss', ...endpoints])).exitCode).toBe(0);
    expect(await status()).toMatchObject({ exitCode: 0, stdout: expect.not.stringContaining('lost data') as string });
  },
);

eccScenario(
  'when a machine is also lost permanently and removed, each step that recover names leads to the next, up to the end',
  async (scenario) => {
    await scenario.startAll({ persist: 'stop' });
    await untilRedundant(scenario);
    await setAll(scenario, scenario.client(), ENTRIES);
    await Promise.all(['n2', 'n3'].map((id) => scenario.node(id).kill()));
    await scenario.start('n2');
    await scenario.leader('n1', 'n2');
    const accept = (): Promise<CliResult> => scenario.cli(['cluster', 'recover', '--accept-data-loss', '--yes']);
    expect((await accept()).stdout).toMatch(/- start n3 on its machine.*\n.*- or replace it with another machine/);

    expect((await scenario.cli(['cluster', 'remove', 'n3'])).stdout).toContain(' --explain` shows what to do next');
    const refused = await scenario.until('the loss is detected', async () => {
      const answer = await accept();
      return answer.exitCode === 3 ? answer : undefined;
    });
    expect(refused.stderr).toMatch(/readmit a node named n3 \(\S*dcache cluster add .*n3\), and start it/);
    expect(await scenario.cli(['cluster', 'add', 'n3'])).toMatchObject({ exitCode: 0 });
    await scenario.start('n3', { 'data-dir': 'another-machine' });
    await scenario.until('the loss is accepted', async () => (await accept()).exitCode === 0);
    await scenario.cli(['cluster', 'recover', '--acknowledge-loss']);
    expect(await scenario.cli(['cluster', 'recover', '--wait', '2m'])).toMatchObject({ exitCode: 0 });
  },
  { mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } },
);
