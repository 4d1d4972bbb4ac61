/**
 * Accepts the settings with which Redis chooses the encoding of collections. Setup scripts and test suites change them
 * at startup and exit if they cannot. The store has one encoding for all sizes, so these settings are validated, kept
 * until the node exits and reported back, but have no other effect.
 */

interface Tuning {
  readonly defaultValue: number;
  readonly min: number;
}

/** The defaults of Redis 7.0. */
const TUNINGS: ReadonlyMap<string, Tuning> = new Map([
  ['hash-max-listpack-entries', { defaultValue: 512, min: 0 }],
  ['hash-max-listpack-value', { defaultValue: 64, min: 0 }],
  ['set-max-intset-entries', { defaultValue: 512, min: 0 }],
  ['zset-max-listpack-entries', { defaultValue: 128, min: 0 }],
  ['zset-max-listpack-value', { defaultValue: 64, min: 0 }],
  ['list-max-listpack-size', { defaultValue: -2, min: -(2 ** 31) }],
  ['list-compress-depth', { defaultValue: 0, min: 0 }],
  ['stream-node-max-bytes', { defaultValue: 4096, min: 0 }],
  ['stream-node-max-entries', { defaultValue: 100, min: 0 }],
  ['hll-sparse-max-bytes', { defaultValue: 3000, min: 0 }],
]);

const UNITS: Readonly<Partial<Record<string, number>>> = {
  '': 1,
  b: 1,
  k: 1e3,
  m: 1e6,
  g: 1e9,
  kb: 2 ** 10,
  mb: 2 ** 20,
  gb: 2 ** 30,
};

/** Before Redis 7, listpack settings were named ziplist, and both names are in use. */
const currentName = (name: string): string => name.replace('ziplist', 'listpack');

export function isTuning(name: string): boolean {
  return TUNINGS.has(currentName(name));
}

export class Tunings {
  private readonly values = new Map([...TUNINGS].map(([name, { defaultValue }]) => [name, defaultValue]));

  /** The settings under both their names. */
  get all(): Readonly<Record<string, string>> {
    const all: Record<string, string> = {};
    for (const [name, value] of this.values) all[name] = all[name.replace('listpack', 'ziplist')] = String(value);
    return all;
  }

  /** Applies changes that `validateTunings` accepts. */
  change(changes: Changes): void {
    for (const [name, text] of changes) this.values.set(currentName(name), parseNumber(text));
  }
}

/** The settings to change, with lower-case names. */
type Changes = readonly (readonly [name: string, text: string])[];

export function validateTunings(changes: Changes): Refusal | undefined {
  for (const [name, text] of changes) {
    const { min = 0 } = TUNINGS.get(currentName(name)) ?? {};
    if (!(parseNumber(text) >= min)) return { name, problem: `argument must be an integer of at least ${min}` };
  }
  return undefined;
}

export interface Refusal {
  readonly name: string;
  readonly problem: string;
}

/** Parses a number with an optional unit. Returns NaN if it is invalid. */
export function parseNumber(text: string): number {
  const [, digits, unit = ''] = /^(-?\d{1,12})([a-z]*)$/.exec(text.toLowerCase()) ?? [];
  return Number(digits) * (UNITS[unit] ?? NaN);
}
