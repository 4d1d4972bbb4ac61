/**
 * Generates the figures that follow from the constants of `dcache estimate`: the output for the manual's example, and
 * the table of unit costs.
 */

const EXAMPLE = { 'data-size': '30gb', 'value-size': '1000', zones: 3, eviction: 'lru', reads: '20k', writes: '2k' };

const table = (head, rows) =>
  [head, head.map(() => '---'), ...rows].map((cells) => `| ${cells.join(' | ')} |`).join('\n');

/** @param compiled Imports a module of dist/. */
export async function renderExamplePlan(compiled) {
  const { amount } = await compiled('base/amounts.js');
  const { planRequestOf } = await compiled('cli/flags/plan-flags.js');
  const { estimateLines } = await compiled('cli/tables/estimate-lines.js');
  const { describedSample, USUAL_KEY_BYTES } = await compiled('transfer/estimate/described-sample.js');
  const { estimate } = await compiled('transfer/estimate/estimate.js');
  const { VALKEY_HEADROOM_PERCENT } = await compiled('transfer/estimate/pricing.js');
  const { NO_REQUESTS } = await compiled('transfer/estimate/request-costs.js');
  const { UNIT_COSTS } = await compiled('transfer/estimate/unit-costs.js');

  const flags = { ...EXAMPLE, 'valkey-headroom': String(VALKEY_HEADROOM_PERCENT) };
  const { shapes, rules, given, ...options } = await planRequestOf(flags);
  const { dataBytes, reads, writes } = given;
  const sample = describedSample({ dataBytes, keyBytes: USUAL_KEY_BYTES, valueBytes: options.valueBytes });
  const result = estimate(sample, shapes, rules, { ...options, rates: { ...NO_REQUESTS, reads, writes } });
  const command = Object.entries(EXAMPLE).map(([name, value]) => `--${name} ${value}`);
  const output = estimateLines(result, sample.leftOut).join('\n').replaceAll(/ +$/gm, '');

  const costs = UNIT_COSTS.map((each) => [
    amount(each.size),
    ...['getUs', 'setUs', 'setBytes'].map(
      (figure) => `${amount(each.dcache[figure])} / ${amount(each.valkey[figure])}`,
    ),
  ]);
  return {
    plan: `    dcache estimate ${command.join(' ')}\n\n\`\`\`text\n${output}\n\`\`\``,
    'unit-costs': table(['Value, bytes', '`GET`, µs', 'Overwrite, µs', 'Its bytes between servers'], costs),
  };
}
