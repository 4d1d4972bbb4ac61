/**
 * `npm run bench -- bill` measures the unit costs of five default nodes beside Valkey with two replicas, and prices a table of
 * workloads on both. docs/internals/benchmarks.md has the method and the source of the table. Measuring needs Linux and `ss`.
 *
 *   --workloads=FILE        the table (bill/workload-table.ts); without it only the unit costs are printed
 *   --save=FILE             writes the unit costs
 *   --costs=FILE            reads them instead of measuring
 *   --each                  also prints the bill of each workload
 *
 * Measuring:
 *   --sizes=224,1130,...    mean bytes of a value (shared/value-sizes.ts), at least two; by default those of `UNIT_COSTS`
 *   --mib=420               keys and values of each size
 *   --used=0.55             the share of --max-memory that they take on the fullest node
 *   --overwrites=1          overwrites per key before the warm-up, so that cleaning is steady
 *   --seconds=20            of the warm-up, and of the measured mix
 *   --valkey=PROGRAM        by default $VALKEY_9_SERVER, or valkey-server
 *   --program=FILE          the bin/dcache of another build
 *
 * Pricing:
 *   --memory-price=2.3      dollars per GiB and month
 *   --core-price=20         dollars per core and month
 *   --traffic-price=0.02    dollars per GB between zones
 *   --gib=4                 keys and values of each workload
 *   --stored=1              the share of a value that remains after dcache's compression
 *   --fill=0.88             the share of --max-memory that dcache is sized to use
 */
import { accessSync, constants, existsSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { readSockets } from '../../src/bench/measure/node-sampler.js';
import { versionOf } from '../../src/bench/rivals/rival.js';
import { untilStopped } from '../../src/bench/run/stop-signals.js';
import { checkValueBytes } from '../../src/bench/workload/entries.js';
import { DEFAULT_PRICES } from '../../src/transfer/estimate/pricing.js';
import { UNIT_COSTS } from '../../src/transfer/estimate/unit-costs.js';
import { keyCountOf, type MeasurePlan, measureSize } from './bill/measure.js';
import { type Assumptions, priceWorkloads, summarize } from './bill/pricing.js';
import { parseUnitCosts, type SizeCosts, type UnitCosts } from './bill/unit-costs.js';
import { parseWorkloads, type Workload } from './bill/workload-table.js';
import { Generator, runBenchmark } from './redis/generator.js';
import { MACHINE_LINE, parseFlags, positive, print, refuse } from './shared/command-line.js';
import { largestSizeAround } from './shared/value-sizes.js';

interface Plan extends MeasurePlan {
  readonly sizes: readonly number[];
  readonly workloads: readonly Workload[] | undefined;
  readonly costs: UnitCosts | undefined;
  readonly save: string | undefined;
  readonly assumptions: Assumptions;
  readonly printsEach: boolean;
}

/** Everything is checked here, before minutes are spent on measuring. */
function readPlan(): Plan {
  const flags = parseFlags({
    workloads: undefined,
    save: undefined,
    costs: undefined,
    each: false,
    sizes: UNIT_COSTS.map(({ size }) => size).join(','),
    mib: '420',
    used: '0.55',
    overwrites: '1',
    seconds: '20',
    valkey: process.env.VALKEY_9_SERVER ?? 'valkey-server',
    program: undefined,
    'memory-price': String(DEFAULT_PRICES.memoryPrice),
    'core-price': String(DEFAULT_PRICES.corePrice),
    'traffic-price': String(DEFAULT_PRICES.trafficPrice),
    gib: '4',
    stored: '1',
    fill: '0.88',
  });
  const sizes = [...new Set(flags.sizes.split(',').map((size) => checkValueBytes(positive('sizes', size))))];
  for (const size of sizes) checkValueBytes(largestSizeAround(size));
  if (sizes.length < 2) refuse('--sizes needs two different sizes, to interpolate between them');
  if (flags.costs !== undefined && flags.save !== undefined)
    refuse('--costs measures nothing, so there is nothing to --save');
  if (flags.program !== undefined && !existsSync(flags.program)) refuse(`--program ${flags.program} does not exist`);
  if (flags.save !== undefined) withFile('save', flags.save, checkWritable);
  const read = <T>(flag: string, path: string | undefined, parse: (text: string) => T): T | undefined =>
    path === undefined ? undefined : withFile(flag, path, () => parse(readFileSync(path, 'utf8')));
  const plan = {
    sizes: sizes.sort((a, b) => a - b),
    workloads: read('workloads', flags.workloads, parseWorkloads),
    costs: read('costs', flags.costs, parseUnitCosts),
    save: flags.save,
    printsEach: flags.each,
    dataBytes: positive('mib', flags.mib) * 1024 ** 2,
    usedShare: share('used', flags.used),
    overwrites: amount('overwrites', flags.overwrites),
    mixMs: 1_000 * positive('seconds', flags.seconds),
    valkey: flags.valkey,
    program: flags.program && resolve(flags.program),
    assumptions: {
      memoryPrice: amount('memory-price', flags['memory-price']),
      corePrice: amount('core-price', flags['core-price']),
      trafficPrice: amount('traffic-price', flags['traffic-price']),
      dataGib: positive('gib', flags.gib),
      storedShare: share('stored', flags.stored),
      fillShare: share('fill', flags.fill),
    },
  };
  if (plan.costs === undefined) for (const size of sizes) keyCountOf(size, plan);
  const { memoryPrice, corePrice, trafficPrice } = plan.assumptions;
  if (memoryPrice + corePrice + trafficPrice === 0) refuse('at least one price must be above 0');
  if (plan.costs === undefined && versionOf(plan.valkey) === undefined)
    refuse(`${plan.valkey} cannot be run; name Valkey 9 with --valkey`);
  return plan;
}

function amount(flag: string, text: string): number {
  return Number(text) === 0 ? 0 : positive(flag, text);
}

function share(flag: string, text: string): number {
  return positive(flag, text) <= 1 ? Number(text) : refuse(`--${flag} is "${text}"; it must be at most 1`);
}

function withFile<T>(flag: string, path: string, use: (path: string) => T): T {
  try {
    return use(path);
  } catch (error) {
    return refuse(`--${flag} ${path}: ${error instanceof Error ? error.message : String(error)}`);
  }
}

function checkWritable(path: string): void {
  const existing = statSync(path, { throwIfNoEntry: false });
  if (existing?.isDirectory() === true) throw new Error('it is a directory');
  accessSync(existing === undefined ? dirname(path) : path, constants.W_OK);
}

async function measure(plan: Plan): Promise<UnitCosts> {
  if ((await readSockets()) === undefined) refuse('ss cannot be run; install iproute2');
  const generator = new Generator(process.argv[1] ?? '');
  const results: SizeCosts[] = [];
  const costs = { machine: MACHINE_LINE, results };
  try {
    for (const size of plan.sizes) {
      print(`Measuring values of ${size} bytes`);
      results.push(await untilStopped((signal) => measureSize(size, plan, generator, signal)));
      // A later failure then loses only one size.
      if (plan.save !== undefined) writeFileSync(plan.save, `${JSON.stringify(costs, undefined, 2)}\n`);
    }
    return costs;
  } finally {
    await generator.stop();
  }
}

function printTable(head: readonly string[], rows: readonly (readonly (number | string)[])[]): void {
  for (const cells of [head, head.map(() => '---'), ...rows]) console.log(`| ${cells.join(' | ')} |`);
  console.log();
}

function printCosts({ machine, results }: UnitCosts): void {
  const figures = ['getUs', 'setUs', 'setBytes', 'bytesPerKey'] as const;
  console.log(
    `Each cell gives dcache, and then Valkey with two replicas.${machine === undefined ? '' : ` ${machine}.`}\n`,
  );
  printTable(
    ['Value, bytes', 'GET, µs', 'SET, µs', 'Bytes between servers per SET', 'Memory per key, bytes'],
    results.map(({ size, dcache, valkey }) => [
      size,
      ...figures.map((figure) => `${dcache[figure].toFixed(0)} / ${valkey[figure].toFixed(0)}`),
    ]),
  );
}

function printBills(workloads: readonly Workload[], { results }: UnitCosts, { assumptions, printsEach }: Plan): void {
  const priced = priceWorkloads(workloads, results, assumptions);
  if (printsEach)
    printTable(
      ['Workload', 'dcache, $ a month', 'Valkey, $ a month', 'Ratio'],
      priced.map(({ name, dcache, valkey, ratio }) => [
        name,
        ...[dcache.total, valkey.total, ratio].map((figure) => figure.toFixed(2)),
      ]),
    );
  const { cheaper, medianRatio, shares } = summarize(priced);
  const percent = (part: number): string => `${(100 * part).toFixed(0)}%`;
  console.log(
    `dcache is cheaper for ${cheaper} of ${priced.length} workloads. The median ratio of the bills is ${medianRatio.toFixed(2)}.`,
  );
  console.log(
    `On average, memory is ${percent(shares.memory)} of its bill, CPU time ${percent(shares.cpu)} and traffic ${percent(shares.traffic)}.`,
  );
}

await runBenchmark(readPlan, async (plan) => {
  const costs = plan.costs ?? (await measure(plan));
  printCosts(costs);
  if (plan.workloads === undefined) print('To price workloads, name their table with --workloads.');
  else printBills(plan.workloads, costs, plan);
});
