/** Tests the availability and data of a cluster of three processes when some of them are killed. */
import { expect } from 'vitest';
import { getText, scenario, setText } from './harness.js';

scenario('any node takes set, get and del from the command line', async (scenario) => {
  await scenario.startAll();
  const at = (id: string): string[] => ['--endpoints', scenario.planOf(id).client];

  expect(await scenario.cli(['kv', 'set', 'fruit', 'cherry', ...at('n1')])).toMatchObject({
    exitCode: 0,
    stdout: 'OK\n',
  });
  expect(await scenario.cli(['kv', 'get', 'fruit', ...at('n2')])).toMatchObject({ exitCode: 0, stdout: 'cherry' });
  expect(await scenario.cli(['kv', 'del', 'fruit', ...at('n3')])).toMatchObject({ exitCode: 0, stdout: 'OK\n' });
  expect(await scenario.cli(['kv', 'get', 'fruit', ...at('n1')])).toEqual({
    exitCode: 1,
    stdout: '',
    stderr: 'no such key: fruit\n',
  });
  expect(await scenario.cli(['kv', 'del', 'fruit', ...at('n2')])).toMatchObject({ exitCode: 1 });
});

scenario(
  'when the leader is killed, set and get continue after an election, and it catches up when it returns',
  async (scenario) => {
    await scenario.startAll();
    const first = await scenario.leader();
    const client = scenario.client();
    await setText(client, 'before', 'kept');

    await scenario.node(first).kill();
    await client.set('after', 'an election');
    expect(await client.get('before')).toBe('kept');
    const others = [...scenario.plans.keys()].filter((id) => id !== first);
    expect(await scenario.leader(...others)).not.toBe(first);

    await scenario.start(first);
    const rows = await scenario.untilEqual();
    expect(rows.map(({ keys }) => keys)).toEqual([2, 2, 2]);
    expect(await getText(scenario.client(first), 'after')).toBe('an election');
  },
);

scenario('when a follower is killed, no request waits, and it catches up when it returns', async (scenario) => {
  await scenario.startAll();
  const leader = await scenario.leader();
  const follower = leader === 'n3' ? 'n2' : 'n3';
  const client = scenario.client(leader);

  await scenario.node(follower).kill();
  await Promise.all(Array.from({ length: 50 }, (_, i) => client.set(`key ${i}`, `value ${i}`)));
  expect(await client.get('key 7')).toBe('value 7');

  await scenario.start(follower);
  const rows = await scenario.untilEqual();
  expect(rows.map(({ keys }) => keys)).toEqual([50, 50, 50]);
  expect(await getText(scenario.client(follower), 'key 49')).toBe('value 49');
});

scenario('when all three are killed and restarted, every acknowledged value survives', async (scenario) => {
  await scenario.startAll();
  const client = scenario.client();
  const acknowledged = new Map<string, string>();
  let killed = false;
  const writer = async (name: string): Promise<void> => {
    for (let i = 0; !killed; i++) {
      try {
        await client.set(`${name} ${i}`, `${i}`);
        acknowledged.set(`${name} ${i}`, `${i}`);
      } catch {
        return; // killed in the middle of this one: not acknowledged
      }
    }
  };
  const writers = ['a', 'b', 'c', 'd'].map(writer);
  await scenario.until('200 writes are acknowledged', () => Promise.resolve(acknowledged.size >= 200));
  await Promise.all(['n1', 'n2', 'n3'].map((id) => scenario.node(id).kill()));
  killed = true;
  const closed = client.close();
  await Promise.all([closed, ...writers]);

  await Promise.all(['n1', 'n2', 'n3'].map((id) => scenario.start(id)));
  await scenario.untilServing();
  const reader = scenario.client('n2');
  const keys = [...acknowledged.keys()];
  const found = await Promise.all(keys.map((key) => getText(reader, key)));
  expect(found).toEqual([...acknowledged.values()]);
});

scenario('a node that resumes after a pause of seconds serves no stale value', async (scenario) => {
  await scenario.startAll();
  const paused = await scenario.leader();
  const others = [...scenario.plans.keys()].filter((id) => id !== paused);
  await setText(scenario.client(paused), 'colour', 'red');

  scenario.node(paused).signal('SIGSTOP');
  await scenario.leader(...others);
  await setText(scenario.client(...others), 'colour', 'blue');
  // The pause lasts until its connections time out, so that it finds all of them broken when it resumes.
  await scenario.until(`the others detect ${paused} as down`, async () => {
    const reports = await Promise.all(others.map((id) => scenario.status(id)));
    return reports.every((report) => report?.nodes.find(({ nodeId }) => nodeId === others[0])?.reachable === 2);
  });
  scenario.node(paused).signal('SIGCONT');

  expect(await getText(scenario.client(paused), 'colour')).toBe('blue');
  await scenario.untilEqual();
});
