/**
 * Tests the resync of a learner that has kept its memory, with a crash or a broken connection at each message of the
 * transfer in turn.
 */
import { describe, expect, it } from 'vitest';
import { IS_EXHAUSTIVE } from '../../support/effort.js';
import { GroupSimulation } from './group-world.js';

const SEED = 6;
const INITIAL_WRITES = 120;
const MISSED_WRITES = 12;
/** The step between the messages at which a crash is injected. */
const STRIDE = IS_EXHAUSTIVE ? 1 : 4;

/**
 * The positions of the returning node and of one of its sources. Cases with a second crash have two parity positions.
 */
interface Scenario {
  readonly what: string;
  readonly k: number;
  readonly m: number;
  readonly learner: number;
  readonly primary: number;
  /** Whether the other members have memory for a backlog. */
  readonly replays: boolean;
}

function inBothWays(scenarios: readonly Omit<Scenario, 'replays'>[]): readonly Scenario[] {
  return scenarios.flatMap((scenario) => [
    { ...scenario, replays: false },
    { ...scenario, what: `replaying ${scenario.what}`, replays: true },
  ]);
}

const ONE_DOWN = inBothWays([
  { what: 'data holder', k: 2, m: 1, learner: 0, primary: 2 },
  { what: 'parity holder', k: 2, m: 1, learner: 2, primary: 0 },
]);
const TOLERATES_ONE_MORE = inBothWays([
  { what: 'data holder', k: 3, m: 2, learner: 0, primary: 3 },
  { what: 'parity holder', k: 3, m: 2, learner: 3, primary: 0 },
]);

type Fault = (world: GroupSimulation, scenario: Scenario) => void;

const ISOLATION = 'the learner is cut off for a moment';
const CRASHES: readonly (readonly [string, Fault])[] = [
  ['the learner dies', (world, { learner }) => world.faults.crash(learner)],
  [ISOLATION, (world, { learner }) => world.faults.resetLinksOf(learner)],
  ['a primary is cut off for a moment', (world, { primary }) => world.faults.resetLinksOf(primary)],
  ['the leader of the map dies, and the next one begins an epoch', (world) => world.renewEpoch()],
];
const PRIMARY_CRASHES: readonly (readonly [string, Fault])[] = [
  ['a primary dies', (world, { primary }) => world.faults.crash(primary)],
  ['a primary is taken out and comes back', (world, { primary }) => void world.faults.detach(primary)],
];

/** Creates a group whose learner has missed some writes, kept its memory, and may return now. */
function rejoining({ k, m, learner, replays }: Scenario): GroupSimulation {
  const world = new GroupSimulation(SEED, k, m, replays);
  world.settle();
  world.writeSome(INITIAL_WRITES);
  world.settle();
  expect(world.faults.detach(learner)).toBe(true);
  world.writeSome(replays ? 3 * MISSED_WRITES : MISSED_WRITES);
  return world;
}

/** Runs the resync, with an interruption after `at` messages. */
function play(
  scenario: Scenario,
  fault: Fault,
  at: number,
): { readonly steps: number; readonly world: GroupSimulation } {
  const world = rejoining(scenario);
  let isOver = false;
  const steps = world.run((step) => {
    if (step === at && !isOver) {
      fault(world, scenario);
      isOver = true;
    }
    return world.group.inSync.length === scenario.k + scenario.m;
  });
  world.settle();
  world.check();
  return { steps, world };
}

/** Runs for every message of the resync, or every `stride`th. */
function runEach(scenario: Scenario, fault: Fault, stride: number): readonly GroupSimulation[] {
  const { steps } = play(scenario, () => undefined, -1);
  const worlds: GroupSimulation[] = [];
  for (let at = 0; at < steps; at += stride) {
    try {
      worlds.push(play(scenario, fault, at).world);
    } catch (error) {
      throw new Error(`at message ${at} of ${steps}`, { cause: error });
    }
  }
  return worlds;
}

describe.each(ONE_DOWN)('a $what that returns with its memory', (scenario) => {
  it('is sent only the data that it lacks', () => {
    const { sent, keptRaw, keptFolded, sentAgain, replays } = play(scenario, () => undefined, -1).world.counts;
    if (scenario.replays) expect([sent + keptRaw + keptFolded, replays > 0]).toEqual([0, true]);
    else expect(keptRaw + keptFolded).toBeGreaterThan(sent);
    expect(sentAgain).toBe(0);
  });

  it.each(CRASHES)('loses nothing when at any message %s', (what, fault) => {
    const worlds = runEach(scenario, fault, STRIDE);
    expect(worlds.length).toBeGreaterThan(20 / STRIDE);
    // Segments that it had received before its connections broke are not sent again.
    if (what === ISOLATION) for (const { counts } of worlds) expect(counts.sentAgain).toBe(0);
  });
});

describe.each(TOLERATES_ONE_MORE)('a $what of a group that tolerates one more failure', (scenario) => {
  it.each(PRIMARY_CRASHES)('loses nothing when, at any time, %s', (_, fault) => {
    const worlds = runEach(scenario, fault, 3 * STRIDE);
    expect(worlds.some(({ counts }) => counts.failovers + counts.outings > 1)).toBe(true);
  });
});

describe.each(ONE_DOWN)('a $what that has been declared complete and dies before it is promoted', (scenario) => {
  it('is not promoted in its next, empty incarnation until that is complete too', () => {
    const world = rejoining(scenario);
    world.run(() => world.hasDeclaration);
    expect(world.group.inSync).toHaveLength(scenario.k + scenario.m - 1);
    const { promotions } = world.counts;
    world.faults.crash(scenario.learner);
    const sentBefore = world.counts.sent + world.counts.keptRaw + world.counts.keptFolded;
    world.run(() => world.counts.promotions > promotions);
    expect(world.counts.sent).toBeGreaterThan(sentBefore);
    world.settle();
    world.check();
  });
});

describe('a primary in whose sealed segments bits have flipped', () => {
  it.each(['comes back empty', 'comes back with its memory'])('sends none of it to a parity holder that %s', (what) => {
    const world = new GroupSimulation(SEED, 3, 2, false);
    world.settle();
    world.writeSome(2 * INITIAL_WRITES);
    world.settle();
    if (what === 'comes back empty') world.faults.crash(4);
    else expect(world.faults.detach(4)).toBe(true);
    expect(world.faults.flipBits(0, 0, 'sealed').length).toBeGreaterThan(2);
    world.writeSome(MISSED_WRITES);
    const { rebuilds } = world.counts;
    world.settle();
    if (what === 'comes back empty') expect(world.counts.rebuilds).toBeGreaterThan(rebuilds);
    world.check();
  });
});
