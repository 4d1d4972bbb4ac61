/** Tests the metrics that real nodes report. */
import { expect, test } from 'vitest';
import { METRIC_NAMES, METRICS, type MetricName } from '../../src/base/metrics.js';
import type { ClusterReport } from '../../src/service/reports/cluster-report.js';
import type { ClusterShape, NodeFlags } from '../support/process-cluster.js';
import { RedisSocket } from '../support/redis-socket.js';
import { runScenario } from './harness.js';

/** These appear only on a node that has certificates, as documented. */
const CONDITIONAL: readonly MetricName[] = ['certificateDaysLeft'];

/** The metrics and `INFO persistence` of the Raft leader of a cluster that has served a write and a read. */
async function observe(shape: ClusterShape, flags: NodeFlags): Promise<string> {
  let text = '';
  await runScenario(async (scenario) => {
    await scenario.startAll(flags);
    const { http, redis } = scenario.planOf(await scenario.leader());
    const socket = await RedisSocket.open(redis);
    await scenario.until('a write succeeds', async () => (await socket.ask('SET', 'key', 'value')) === '+OK\r\n');
    await socket.ask('GET', 'key');
    const scrape = async (): Promise<string> => (await fetch(`http://${http}/metrics`)).text();
    // Timers produce these.
    for (const sampled of shape.nodes > 1 ? ['of="round_trip"', METRICS.backgroundTime.name] : [])
      await scenario.until(`${sampled} is measured`, async () => (await scrape()).includes(sampled));
    text = `${await scrape()}\n${await socket.ask('INFO', 'persistence')}`;
    socket.close();
  }, shape);
  return text;
}

test('every documented metric is emitted, and INFO reports whether writes are logged', async () => {
  const raft = await observe({ mode: 'raft', nodes: 1 }, {});
  const ecc = await observe({ mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } }, { persist: 'always' });
  const missing = METRIC_NAMES.filter((name) => !`${raft}${ecc}`.includes(`# TYPE ${METRICS[name].name} `));
  expect(missing.filter((name) => !CONDITIONAL.includes(name))).toEqual([]);
  expect(raft).toMatch(/^dcache_raft_proposals_total\{result="accepted"\} [1-9]/m);
  for (const text of [raft, ecc]) {
    expect(text).toMatch(/^dcache_raft_commit_index [1-9]/m);
    expect(text).toMatch(/^loading:0\r\n(.*\r\n)*aof_enabled:1/m);
  }
});

test('the status, the metrics and INFO report the resident memory of the node beside its data', () =>
  runScenario(
    async (scenario) => {
      await scenario.startAll();
      const { http, redis } = scenario.planOf('n1');
      const socket = await RedisSocket.open(redis);
      await scenario.until('a write succeeds', async () => (await socket.ask('SET', 'key', 'value')) === '+OK\r\n');
      const metrics = await (await fetch(`http://${http}/metrics`)).text();
      const info = await socket.ask('INFO', 'memory');
      socket.close();
      const { nodes } = JSON.parse((await scenario.cli(['cluster', 'status', '--json'])).stdout) as ClusterReport;
      const numberOf = (text: string, name: string): number =>
        Number(new RegExp(`^${name}[: ](\\S+)`, 'm').exec(text)?.[1]);

      const [used, resident] = [numberOf(info, 'used_memory'), numberOf(info, 'used_memory_rss')];
      expect(numberOf(info, 'mem_fragmentation_bytes')).toBe(resident - used);
      expect(info).toContain(`mem_fragmentation_ratio:${(resident / used).toFixed(2)}\r\n`);
      for (const bytes of [resident, numberOf(metrics, 'dcache_resident_memory_bytes'), nodes[0]?.residentBytes]) {
        // No Node.js process is smaller, and a figure in KiB would be.
        expect(bytes).toBeGreaterThan(used + 4 * 2 ** 20);
      }
    },
    { mode: 'raft', nodes: 1 },
  ));
