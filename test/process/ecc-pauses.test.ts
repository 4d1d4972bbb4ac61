/** Tests a node that is paused and then resumes. It must not assume that its lease is still valid. */
import { expect } from 'vitest';
import { eccScenario, primaryOf, untilRedundant, untilWritten } from './ecc-scenario.js';
import { getText, setText } from './harness.js';
import { Contention } from './load/contention.js';
import { Load } from './load/load.js';

const LONG_PAUSE_MS = 5_000;

eccScenario(
  'a paused primary that finds reads in its sockets does not answer them from before the pause',
  async (scenario) => {
    await scenario.startAll();
    const paused = primaryOf(await untilRedundant(scenario), 'colour');
    const others = scenario.founders.filter((id) => id !== paused);
    const readers = Array.from({ length: 8 }, () => scenario.client(paused));
    await setText(scenario.client(paused), 'colour', 'red');
    for (const reader of readers) expect(await getText(reader, 'colour')).toBe('red');

    scenario.node(paused).signal('SIGSTOP');
    await untilWritten(scenario, () => setText(scenario.client(...others), 'colour', 'blue'));
    // The pause ends before the unanswered connections time out.
    const answers = readers.map((reader) => reader.get('colour'));
    await new Promise((resolve) => setImmediate(resolve)); // requests are sent at the end of the event-loop iteration
    scenario.node(paused).signal('SIGCONT');

    expect(await Promise.all(answers)).toEqual(readers.map(() => 'blue'));
  },
);

eccScenario(
  'a primary that was stopped for seconds comes back, and one order explains what all clients saw',
  async (scenario) => {
    await scenario.startAll();
    const paused = primaryOf(await untilRedundant(scenario), 'colour');
    const others = scenario.founders.filter((id) => id !== paused);
    await setText(scenario.client(paused), 'colour', 'red');
    const load = new Load(scenario.client(...others), scenario.client());
    const contention = new Contention(11, scenario.client(...others), scenario.client(paused, ...others));

    const startedAtMs = performance.now();
    scenario.node(paused).signal('SIGSTOP');
    await untilWritten(scenario, () => setText(scenario.client(...others), 'colour', 'blue'));
    await scenario.until(`${LONG_PAUSE_MS} ms have passed`, () => performance.now() - startedAtMs > LONG_PAUSE_MS);
    scenario.node(paused).signal('SIGCONT');

    expect(await getText(scenario.client(paused), 'colour')).toBe('blue');
    await untilRedundant(scenario, others[0]);
    await contention.settle(101);
    await load.settle(scenario.client());
  },
);
