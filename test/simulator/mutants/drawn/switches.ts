/** Turns the mutations of a build on and off at run time. The code that sites.ts plants calls the last three functions. */

/** A site is `reached` when it is executed, and its mutation has `acted` once it has changed a value or skipped a step. */
export type SwitchEvent = 'reached' | 'acted';

const REACHED = 1;
const ACTED = 2;

let isOn: readonly boolean[] = [];
let states = new Uint8Array();
let listener: (event: SwitchEvent, site: number) => void = () => undefined;

/** @param onFirst Is called at once, so that its caller learns what has happened before a crash or an endless loop. */
export function setSwitches(switches: readonly boolean[], onFirst: typeof listener): void {
  isOn = switches;
  states = new Uint8Array(switches.length);
  listener = onFirst;
}

function reach(site: number): boolean {
  if (states[site] === 0) {
    states[site] = REACHED;
    listener('reached', site);
  }
  return isOn[site] === true;
}

function act<Value>(site: number, value: Value): Value {
  if (states[site] !== ACTED) {
    states[site] = ACTED;
    listener('acted', site);
  }
  return value;
}

export function skips(site: number): boolean {
  return reach(site) && act(site, true);
}

export function forced(site: number, value: unknown, truth: boolean): unknown {
  return reach(site) && Boolean(value) !== truth ? act(site, truth) : value;
}

type Operator = (left: number, right: number) => unknown;

export function operated(site: number, left: number, right: number, original: Operator, mutated: Operator): unknown {
  const value = original(left, right);
  if (!reach(site)) return value;
  const other = mutated(left, right);
  return Object.is(value, other) ? value : act(site, other);
}
