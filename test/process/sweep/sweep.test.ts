/** Runs a sample of the sweep (sweep.ts), or all of it with TEST_SWEEP=all. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Prng } from '../../../src/base/prng.js';
import { COMMANDS } from '../../../src/redis/commands/command-table.js';
import { planRoute } from '../../../src/redis/exec/plan-route.js';
import { seedOf } from '../../support/seeds.js';
import { runScenario, type Scenario, SCENARIO_TIMEOUT_MS } from '../harness.js';
import { WITH_AGENT } from './agents.js';
import { CASES, type SweptCase } from './cases.js';
import { buildInstrumented } from './instrument.js';
import { type Ending, Sweep, type Trial } from './sweep.js';

const IS_WHOLE = process.env.TEST_SWEEP === 'all';
/** These regular expressions select a part of the whole sweep. */
const ROUTES = new RegExp(process.env.TEST_SWEEP_ROUTES ?? '');
const SITES = new RegExp(process.env.TEST_SWEEP_SITES ?? '');
const SAMPLE_PER_ROUTE = 8;
const TIMEOUT_MS = (IS_WHOLE ? 10 : 1) * SCENARIO_TIMEOUT_MS;
const SHAPES = [
  { mode: 'ecc', nodes: 3, code: { k: 2, m: 1 }, ...WITH_AGENT },
  { mode: 'raft', nodes: 3, ...WITH_AGENT },
] as const;

const folder = mkdtempSync(join(tmpdir(), 'dcache-sweep-'));
let program: string;
beforeAll(() => void (program = buildInstrumented(folder)));
afterAll(() => rmSync(folder, { recursive: true }));

test.each(Object.entries(CASES))('the cases of the route %s take it', (route, cases) => {
  for (const { commands, mode } of cases) {
    const [name = '', ...words] = commands.at(-1)!.split(' ');
    const context = { isNoTouch: mode === 'CLIENT NO-TOUCH ON', node: { alwaysStages: false } };
    const args = words.map((word) => Buffer.from(word));
    expect(
      planRoute(context, COMMANDS.get(name.toLowerCase())!, args, route === 'direct' ? 'handler' : 'lone').type,
      name,
    ).toBe(route);
  }
});

/** Returns the trials of a route. A site that several of its cases share is tried with the first. */
async function trialsOf(sweep: Sweep, cases: readonly SweptCase[], prng: Prng): Promise<readonly Trial[]> {
  const trials = new Map<string, Trial>();
  for (const swept of IS_WHOLE ? cases : [prng.pick(cases)]) {
    for (const trial of await sweep.trialsOf(swept)) {
      const name = `${trial.site} ${trial.skips > 0}`;
      if (!trials.has(name)) trials.set(name, trial);
    }
  }
  const all = [...trials.values()];
  expect(all.length).toBeGreaterThan(SAMPLE_PER_ROUTE);
  if (IS_WHOLE) return all.filter(({ site }) => SITES.test(site));
  return Array.from({ length: SAMPLE_PER_ROUTE }, () => prng.pick(all));
}

async function runTrials(sweep: Sweep, mode: string): Promise<readonly string[]> {
  const prng = new Prng(seedOf(1));
  const faults: string[] = [];
  // Each restart takes seconds, and the route makes no difference to it.
  const fatalSites = new Set<string>();
  // A request takes a session while a link is down, so a trial may miss a site that another route then reaches.
  const reached = new Map<string, boolean>();
  for (const [route, cases] of Object.entries(CASES).filter(([name]) => ROUTES.test(name))) {
    const counts: Partial<Record<Ending, number>> = {};
    for (const trial of await trialsOf(sweep, cases, prng)) {
      if (fatalSites.has(trial.site)) continue;
      const verdict = await sweep.run(trial);
      if (verdict.ending === 'node ended') fatalSites.add(trial.site);
      reached.set(trial.site, reached.get(trial.site) === true || verdict.ending !== 'not reached');
      counts[verdict.ending] = (counts[verdict.ending] ?? 0) + 1;
      faults.push(...verdict.faults);
      if (IS_WHOLE) for (const fault of verdict.faults) console.error(mode, fault);
    }
    if (IS_WHOLE) console.info(mode, route, JSON.stringify(counts));
  }
  if (IS_WHOLE) console.info(mode, `${[...reached.values()].filter(Boolean).length} of ${reached.size} sites reached`);
  return faults;
}

/** Returns the metrics that show requests in flight or their working memory. */
async function heldBy(scenario: Scenario, id: string): Promise<readonly string[]> {
  const lines = (await scenario.metrics(id)).match(/^dcache_(requests_in_flight|working_memory_bytes)\b.*/gm) ?? [];
  return lines.length === 0 ? ['no metrics'] : lines.filter((line) => !line.endsWith(' 0'));
}

test.concurrent.for(SHAPES)('requests end truthfully in $mode mode', { timeout: TIMEOUT_MS }, (shape, context) =>
  runScenario(async (scenario) => {
    scenario.programOf = () => program;
    await scenario.startAll({ 'max-memory': '200mb' });
    const sweep = new Sweep(scenario);
    await sweep.settle();
    expect(await runTrials(sweep, shape.mode)).toEqual([]);
    for (const id of scenario.founders)
      await context.expect.poll(() => heldBy(scenario, id), { message: id }).toEqual([]);
    const nodes = scenario.founders.map((id) => scenario.node(id));
    for (const node of nodes) node.signal('SIGTERM');
    for (const node of nodes) expect((await node.exited).exitCode, node.tail).toBe(0);
  }, shape),
);
