/**
 * Generates the figures that follow from the constants of `dcache estimate`: the output for the manual's example, the
 * README's comparison for the same cluster, and the table of unit costs.
 */

const EXAMPLE = { 'data-size': '30gb', 'value-size': '1000', zones: 3, eviction: 'lru', reads: '20k', writes: '2k' };
const SECONDS_PER_DAY = 86_400;

const table = (head, rows) =>
  [head, head.map(() => '---'), ...rows].map((cells) => `| ${cells.join(' | ')} |`).join('\n');

/** @param compiled Imports a module of dist/. */
export async function renderExamplePlan(compiled) {
  const { amount, formatBytes } = await compiled('base/amounts.js');
  const { planRequestOf } = await compiled('cli/flags/plan-flags.js');
  const { estimateLines } = await compiled('cli/tables/estimate-lines.js');
  const { describedSample, USUAL_KEY_BYTES } = await compiled('transfer/estimate/described-sample.js');
  const { estimate } = await compiled('transfer/estimate/estimate.js');
  const { VALKEY_HEADROOM_PERCENT } = await compiled('transfer/estimate/pricing.js');
  const { forecastValkey, NO_REQUESTS } = await compiled('transfer/estimate/request-costs.js');
  const { UNIT_COSTS } = await compiled('transfer/estimate/unit-costs.js');

  const flags = { ...EXAMPLE, 'valkey-headroom': String(VALKEY_HEADROOM_PERCENT) };
  const { shapes, rules, given, ...options } = await planRequestOf(flags);
  const { dataBytes, reads, writes } = given;
  const sample = describedSample({ dataBytes, keyBytes: USUAL_KEY_BYTES, valueBytes: options.valueBytes });
  const result = await estimate(sample, shapes, rules, { ...options, rates: { ...NO_REQUESTS, reads, writes } });
  const { plan, valkey } = result;
  const command = Object.entries(EXAMPLE).map(([name, value]) => `--${name} ${value}`);
  const output = estimateLines(result, sample.leftOut).join('\n').replaceAll(/ +$/gm, '');

  const columns = [
    { ...result.shapes[0], ...plan.load },
    ...valkey.map((each) => ({
      ...each,
      toleratedFailures: each.replicas,
      ...forecastValkey(plan.workload, each.replicas, EXAMPLE.zones),
    })),
  ];
  const [own, , rival] = columns;
  const times = (figure) => Math.round(own[figure] / rival[figure]);
  const row = (name, cellOf) => [name, ...columns.map(cellOf)];
  const comparison = [
    `Against Valkey with two replicas, dcache saves ${Math.round(100 * (1 - own.purchaseRatio))}% of the memory, and costs ` +
      `${times('busyCores')} times the CPU time and ${times('zoneBytes')} times the traffic between zones. That is the ` +
      `[forecast](docs/operations/planning.md) for ${amount(dataBytes / 1024 ** 3)} GiB of incompressible values of 1 kB in three zones, ` +
      `with ${amount(reads)} reads and ${amount(writes)} writes a second:`,
    table(
      ['', `dcache, ${plan.machines} nodes`, 'Valkey, one replica', 'Valkey, two replicas'],
      [
        row('Failures tolerated', ({ toleratedFailures }) => toleratedFailures),
        row('Memory to buy', ({ purchaseBytes }) => formatBytes(purchaseBytes)),
        row('CPU time, in busy cores', ({ busyCores }) => busyCores.toFixed(1)),
        row('Traffic between zones, per day', ({ zoneBytes }) => formatBytes(zoneBytes * SECONDS_PER_DAY)),
      ],
    ),
  ];

  const costs = UNIT_COSTS.map((each) => [
    amount(each.size),
    ...['getUs', 'setUs', 'setBytes'].map(
      (figure) => `${amount(each.dcache[figure])} / ${amount(each.valkey[figure])}`,
    ),
  ]);
  return {
    comparison: comparison.join('\n\n'),
    plan: `    dcache estimate ${command.join(' ')}\n\n\`\`\`text\n${output}\n\`\`\``,
    'unit-costs': table(['Value, bytes', '`GET`, µs', 'Overwrite, µs', 'Its bytes between servers'], costs),
  };
}
