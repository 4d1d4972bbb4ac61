/**
 * Overwrites the keys of one group at random, and lets a drawn event follow a plug within milliseconds: two failures, a
 * flush, a backup, a restart or a power cut (docs/internals/holes.md, I156). Few random runs have a plug as their trigger.
 * Each key has one writer, so the values that it may have are known.
 */
import { fromLatin1 } from '../../../src/base/bytes.js';
import { DcacheError } from '../../../src/base/errors.js';
import type { Prng } from '../../../src/base/prng.js';
import { ALWAYS, type KvRequest } from '../../../src/protocol/requests.js';
import type { SimNode } from '../node.js';
import { Draw } from '../scenario/draw.js';
import { backUp } from './backup-scenarios.js';
import { faultFreeEcc, withJournals } from './calm-parameters.js';
import { type Director, type Scenario, setOf } from './director.js';
import { crash, keysOf, primaryAt, TAGS } from './plug-steps.js';
import { get, holder, P, pauseUntilRemoved, Q, replicaAt } from './retained-steps.js';
import { flushWithoutClear } from '../../support/header-flush.js';

const KEYS = TAGS.flatMap((tag) => keysOf(tag, 50));
const POSITIONS = [0, 1, 2, P, Q];
const WRITERS = 6;
const ROUNDS = 4;
/** A value of this size has fragments. */
const LARGE_BYTES = 20_000;
const DAY_MS = 86_400_000;

class Churn {
  private readonly sim: Director;
  private readonly prng: Prng;
  /** The values that each key may have, where null means none. There are several after an unknown outcome. */
  private readonly possible = new Map(KEYS.map((key) => [key, new Set<string | null>([null])]));
  /** The values that each key has possibly had since the last check, any of which a backup may have. */
  private recent = new Map<string, Set<string | null>>();
  private writers: readonly Promise<void>[] = [];
  private isWriting = false;
  private writes = 0;

  constructor(sim: Director, prng: Prng) {
    this.sim = sim;
    this.prng = prng;
  }

  /** Starts the writers, and returns shortly after a primary has logged a plug. */
  async writeUntilPlug(): Promise<void> {
    const { sim, prng } = this;
    this.recent = structuredClone(this.possible);
    this.isWriting = true;
    this.writers = Array.from({ length: WRITERS }, (_, writer) =>
      this.work(KEYS.filter((_key, i) => i % WRITERS === writer)),
    );
    const minWrites = this.writes + prng.between(50, 300);
    const hasPlug = (position: number): boolean =>
      replicaAt(sim, position).state(position)?.store.predecessors.size !== 0;
    await sim.when('the overwrites cause a plug', () => this.writes > minWrites && [...TAGS.keys()].some(hasPlug));
    await sim.pass(prng.pick([0, 0.15, 0.3, 0.5, 2]));
  }

  /** Writes that are on their way continue. */
  stopWriting(): Promise<unknown> {
    this.isWriting = false;
    return Promise.all(this.writers);
  }

  async check(claim: string): Promise<void> {
    await this.stopWriting();
    const values = await Promise.all(KEYS.map((key) => get(this.sim, key)));
    for (const [i, key] of KEYS.entries()) {
      const value = values[i] ?? null;
      this.sim.expect(`${claim}: ${key} is ${value?.slice(0, 40)}`, this.possible.get(key)?.has(value));
      this.possible.set(key, new Set([value]));
    }
  }

  async flush(mayClear: boolean): Promise<void> {
    // A write that is on its way may precede the flush or follow it.
    const stopped = this.stopWriting();
    const positions = this.prng.pick([[0, 1, 2], [0, 1, 2], [0], [1, 2]]);
    const flushed = KEYS.filter((key) => positions.some((position) => key.startsWith(TAGS[position]!)));
    for (const position of positions) {
      if (mayClear) primaryAt(this.sim, position).removeAllKeys();
      else flushWithoutClear(primaryAt(this.sim, position));
      replicaAt(this.sim, position).flush(this.sim.world.time.nowMs);
    }
    for (const key of flushed) this.possible.set(key, new Set([null]));
    await stopped;
    for (const key of flushed) this.possible.get(key)?.add(null);
  }

  async backUp(): Promise<void> {
    const { values } = await backUp(this.sim, ({ step }) => this.sim.pass(step === 'read' ? 20 : 0));
    for (const key of KEYS)
      this.sim.expect(`I47: the backup has a value of ${key}`, this.recent.get(key)?.has(values[key] ?? null));
  }

  private async work(keys: readonly string[]): Promise<void> {
    const { sim, prng } = this;
    while (this.isWriting) {
      const key = prng.pick(keys);
      const node = sim.primary(key);
      if (node.proc !== undefined) await this.change(node, key);
      await sim.pass(prng.below(3));
    }
  }

  private async change(node: SimNode, key: string): Promise<void> {
    const { sim, prng } = this;
    const name = fromLatin1(key);
    const stamp = `${key}#${this.writes++} `;
    if (prng.chance(1, 8))
      return void (await sim.ask(node, {
        type: 'expire',
        key: name,
        lifetime: { type: 'ttl', ttlMs: prng.between(1, 9) * DAY_MS },
      }));
    const value = prng.chance(1, 20)
      ? null
      : stamp.padEnd(prng.chance(1, 150) ? LARGE_BYTES : prng.between(20, 600), stamp);
    const request: KvRequest = value === null ? { type: 'delete', key: name, condition: ALWAYS } : setOf(key, value);
    this.recent.get(key)?.add(value);
    const reply = await sim.ask(node, request);
    if (!(reply instanceof DcacheError)) this.possible.set(key, new Set([value]));
    else if (reply.outcome === 'unknown') this.possible.get(key)?.add(value);
  }
}

function twoPositions(prng: Prng): readonly [number, number] {
  const first = prng.pick(POSITIONS);
  return [first, prng.pick(POSITIONS.filter((position) => position !== first))];
}

type Event = (sim: Director, churn: Churn, prng: Prng) => Promise<void>;

const crashTwo: Event = async (sim, churn, prng) => {
  const positions = twoPositions(prng);
  void churn.stopWriting();
  await crash(sim, ...positions);
  await churn.check('I156: two failures lose nothing');
  for (const position of positions) holder(sim, position).start();
};

const pauseAndCrash: Event = async (sim, churn, prng) => {
  const [paused, crashed] = twoPositions(prng);
  void churn.stopWriting();
  const [resume] = await Promise.all([pauseUntilRemoved(sim, paused), crash(sim, crashed)]);
  resume();
  holder(sim, crashed).start();
};

const restartOne: Event = async (sim, _churn, prng) => {
  const node = holder(sim, prng.pick(POSITIONS));
  await new Promise<void>((resolve) => node.stop(resolve));
  node.start();
};

const flush: Event = (_sim, churn, prng) => churn.flush(prng.chance(1, 2));

const backUpMeanwhile: Event = (_sim, churn) => churn.backUp();

const cutPower: Event = (sim, churn) => {
  void churn.stopWriting();
  sim.ecc.powerCuts.cutPowerOf(sim.world.nodes);
  sim.startAll();
  return Promise.resolve();
};

export function churnScenario(seed: number): Scenario {
  const draw = new Draw(seed);
  const hasJournals = draw.percent('journals', 40);
  const base = hasJournals ? withJournals('always', { fileBytes: 10_000 }) : faultFreeEcc();
  const events = [
    crashTwo,
    crashTwo,
    pauseAndCrash,
    restartOne,
    flush,
    flush,
    backUpMeanwhile,
    ...(hasJournals ? [cutPower, cutPower] : []),
  ];
  const ecc = {
    ...base.ecc,
    defersFolds: draw.percent('deferred folds', 30),
    comparesSegments: draw.percent('compared segments', 30),
  };
  return [
    faultFreeEcc(ecc),
    async (sim) => {
      const prng = draw.stream('events');
      const churn = new Churn(sim, draw.stream('writes'));
      sim.ecc.folders.hasFaultyStops = false;
      for (let round = 0; round < ROUNDS; round++) {
        await churn.writeUntilPlug();
        await prng.pick(events)(sim, churn, prng);
        await churn.stopWriting();
        await sim.untilHealthy();
        await churn.check('no acknowledged write is lost');
      }
    },
  ];
}
