/** Tests that a node which keeps crashing is named, although it is up whenever someone looks. */
import { expect } from 'vitest';
import { scenario } from './harness.js';

scenario('the status names a former leader after its third crash', async (scenario) => {
  await scenario.startAll();
  const id = await scenario.leader();
  const reportOf = async (observer = id) =>
    (await scenario.status(observer))?.nodes.find(({ nodeId }) => nodeId === id);
  for (const other of scenario.founders)
    await scenario.until('the leader has been measured', async () => (await reportOf(other))?.latency !== undefined);
  for (const restarts of [1, 2, 3]) {
    expect((await scenario.cli(['cluster', 'status'])).stdout).not.toContain('crash loop');
    await scenario.node(id).kill();
    await scenario.start(id);
    await scenario.until('the restart is counted', async () => (await reportOf())?.recentRestarts === restarts);
  }
  const { stdout } = await scenario.cli(['cluster', 'status']);
  expect(stdout).toContain(`${id} may be in a crash loop: it has restarted 3 times`);
});
