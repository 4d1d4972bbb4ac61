/** Reads a benchmark's flags, and writes its messages. */
import { cpus } from 'node:os';
import { parseArgs } from 'node:util';
import { isMode } from '../../../src/base/ids.js';

type Defaults = Readonly<Record<string, string | false | undefined>>;
type Flags<Given> = {
  readonly [Name in keyof Given]: Given[Name] extends false ? boolean : Given[Name] | string;
};

export const MACHINE = { cpus: cpus().length, model: cpus()[0]?.model, node: process.version };
export const MACHINE_LINE = `${MACHINE.cpus} x ${MACHINE.model ?? 'unknown'}, Node ${MACHINE.node}`;

const isNumeric = (value: unknown): boolean =>
  String(value)
    .split(',')
    .every((part) => part !== '' && Number(part) >= 0);

/** A flag whose default is `false` is a switch. All others take a value, which must be numeric if the default is. */
export function parseFlags<Given extends Defaults>(defaults: Given): Flags<Given> {
  const options = Object.entries(defaults).map(
    ([name, value]) => [name, { type: value === false ? 'boolean' : 'string' }] as const,
  );
  try {
    const { values } = parseArgs({ options: Object.fromEntries(options) });
    for (const [name, value] of Object.entries(values)) {
      if (isNumeric(defaults[name]) && !isNumeric(value))
        refuse(`--${name} is "${value}"; it must be numeric, like ${defaults[name]}`);
      if (name === 'mode' && !isMode(String(value))) refuse(`--mode is "${value}"; it must be ecc or raft`);
    }
    return { ...defaults, ...values } as Flags<Given>;
  } catch (error) {
    if (!(error instanceof TypeError)) throw error;
    return refuse(`${error.message}\nThe flags are ${options.map(([name]) => `--${name}`).join(', ')}.`);
  }
}

export function positive(flag: string, text: string): number {
  const number = Number(text);
  if (number > 0 && Number.isFinite(number)) return number;
  return refuse(`--${flag} is "${text}"; it must be a number above 0`);
}

/** Writes to stderr, because stdout carries the results. */
export function print(line: string): void {
  process.stderr.write(`${line}\n`);
}

export function refuse(message: string): never {
  print(message);
  process.exit(2);
}
