/**
 * Runs the trials that arrive on the standard input. This is the program into which a round builds its mutations. Its
 * argument is their number.
 */
import { writeSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { runWith } from '../../run.js';
import { failureIn, firstLineOf } from '../failures.js';
import { parametersOf } from './seeds.js';
import { setSwitches } from './switches.js';
import { type Report, REPORTS, type Trial } from './trial.js';

const EVENTS_PER_REPORT = 500;

function report(message: Report): void {
  writeSync(REPORTS, `${JSON.stringify(message)}\n`);
}

Error.stackTraceLimit = 0;
for await (const line of createInterface({ input: process.stdin })) {
  const { seed, sites } = JSON.parse(line) as Trial;
  const switches = Array.from({ length: Number(process.argv[2]) }, (_, site) => sites.includes(site));
  setSwitches(switches, (type, site) => report({ type, site }));
  let events = 0;
  const check = (): void => {
    if (++events % EVENTS_PER_REPORT === 0) report({ type: 'progress' });
  };
  const failure = await runWith(seed, parametersOf(seed), { check }).then(failureIn, firstLineOf);
  report({ type: 'ended', failure });
}
