/** Tests the replies and status reports of five healthy processes in ecc mode. */
import { expect } from 'vitest';
import { eccScenario, untilRedundant } from './ecc-scenario.js';
import { getText, setText } from './harness.js';

eccScenario('any of five nodes serves set, get and del, and reports the cluster status', async (scenario) => {
  await scenario.startAll();
  await untilRedundant(scenario);
  const ids = scenario.founders;
  const keysOf = (id: string): string[] => Array.from({ length: 30 }, (_, i) => `${id}/${i}`);

  // The first requests of a client go to the node that it was given, which forwards most of them.
  for (const id of ids) {
    const client = scenario.client(id);
    await Promise.all(keysOf(id).map((key) => setText(client, key, `of ${key}`)));
  }
  for (const id of ids) {
    const client = scenario.client(id);
    const keys = ids.flatMap(keysOf);
    expect(await client.mget(keys), id).toEqual(keys.map((key) => `of ${key}`));
    expect(await scenario.client(id).count()).toBe(keys.length);
    expect(await getText(scenario.client(id), 'nobody set this')).toBeUndefined();
  }

  const at = (id: string): string[] => ['--endpoints', scenario.planOf(id).client];
  expect(await scenario.cli(['kv', 'set', 'fruit', 'cherry', ...at('n1')])).toMatchObject({
    exitCode: 0,
    stdout: 'OK\n',
  });
  expect(await scenario.cli(['kv', 'get', 'fruit', ...at('n4')])).toMatchObject({ exitCode: 0, stdout: 'cherry' });
  expect(await scenario.cli(['kv', 'del', 'fruit', ...at('n5')])).toMatchObject({ exitCode: 0 });
  expect(await scenario.cli(['kv', 'get', 'fruit', ...at('n2')])).toMatchObject({ exitCode: 1 });

  // On a busy machine a node may be out for a moment, or answer late.
  const status = await scenario.until('all nodes respond and are in sync', async () => {
    const answer = await scenario.cli(['cluster', 'status']);
    expect(answer).toMatchObject({ exitCode: 0, stderr: '' });
    return answer.stdout.includes('RS(3,2): serving; 2 more nodes may fail') && answer;
  });
  for (const id of ids)
    expect(status.stdout).toMatch(new RegExp(`${id} +${scenario.node(id).pid} .*\\d+ ms +20 of 20`));
});
