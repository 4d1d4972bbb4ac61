/**
 * Tests that an on-call operator can find a problem, such as a node that is down or a hot key, on a node's web
 * dashboard within a minute.
 */
import { expect, test } from 'vitest';
import { NEEDS_BROWSER, dumpPage } from '../support/browser.js';
import type { ClusterShape } from '../support/process-cluster.js';
import { runScenario, SCENARIO_TIMEOUT_MS, setText, type Scenario } from './harness.js';
import { RS_3_2, untilRedundant } from './ecc-scenario.js';

const RS_2_1: ClusterShape = { mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } };
const MINUTE_MS = 60_000;
const CHECK_INTERVAL_MS = 3_000;

/** Repeats an action until the returned function is called. */
function again(work: () => Promise<unknown>): () => Promise<void> {
  let isOver = false;
  const done = (async () => {
    while (!isOver) await work();
  })();
  return async () => {
    isOver = true;
    await done;
  };
}

async function untilShown(scenario: Scenario, text: string): Promise<string> {
  const startedAtMs = performance.now();
  // A bookmark or a dashboard link would open the page in this way.
  const address = `http://somebody:secret@${scenario.planOf('n1').http}/`;
  const page = await scenario.until(`the dashboard shows "${text}"`, async () => {
    const shown = await dumpPage(address, CHECK_INTERVAL_MS);
    return shown.includes(text) ? shown : undefined;
  });
  process.stderr.write(`page.test.ts: "${text}" after ${Math.round((performance.now() - startedAtMs) / 1000)} s\n`);
  return page;
}

// Chromium is not a dependency of this project, so the test is skipped without it.
test(
  'the dashboard shows a hot key, and a node that is down with its start command',
  { ...NEEDS_BROWSER, timeout: SCENARIO_TIMEOUT_MS + MINUTE_MS },
  () =>
    runScenario(async (scenario) => {
      await scenario.startAll();
      await untilRedundant(scenario);
      const healthy = await untilShown(scenario, '2 more nodes may fail');
      expect(healthy).toContain('No problems.');
      expect(healthy).toContain('Shard placement');

      const client = scenario.client();
      await setText(client, '<b>hot</b>', 'x');
      const stopHotLoad = again(() => Promise.all(Array.from({ length: 500 }, () => client.get('<b>hot</b>'))));
      await untilShown(scenario, 'The hot key &lt;b&gt;hot&lt;/b&gt; receives');
      await stopHotLoad();

      await scenario.node('n5').kill();
      const degraded = await untilShown(scenario, 'n5 is unreachable');
      expect(degraded).toContain('dcache node start --id n5');
      expect(degraded).toContain('n5 is down');
    }, RS_3_2),
);

test('a key lookup on the dashboard of any node shows its value, and the keys with that prefix', () =>
  runScenario(async (scenario) => {
    await scenario.startAll();
    await setText(scenario.client(), 'user:7', 'Ann');
    const ask = async (path: string, question: object): Promise<unknown> => {
      const body = JSON.stringify(question);
      const headers = { 'content-type': 'application/json', connection: 'close' };
      return (await fetch(`http://${scenario.planOf('n3').http}${path}`, { method: 'POST', headers, body })).json();
    };
    expect(await ask('/key.json', { key: 'user:7' })).toMatchObject({ type: 'string', value: 'Ann', ttlMs: null });
    expect(await ask('/keys.json', { prefix: 'user:' })).toEqual({
      keys: [{ key: 'user:7', type: 'string', ttlMs: null }],
      next: 0,
    });
  }, RS_2_1));
