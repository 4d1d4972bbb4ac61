/** Implements the `cjson` settings that scripts can change, with the same functions and limits as Redis. */
import type { Arguments, Builtin } from './arguments.js';
import type { Value } from './values.js';

export interface JsonSettings {
  /** Whether excessively sparse arrays are encoded as objects instead of being rejected. */
  convertsSparse: boolean;
  /** The maximum ratio of an array's length to its number of values. 0 means unlimited. */
  sparseRatio: number;
  /** Arrays up to this length may be arbitrarily sparse. */
  sparseSafe: number;
  encodeDepth: number;
  decodeDepth: number;
  /** The number of significant digits of encoded numbers. */
  precision: number;
  /** Whether numbers that JSON cannot represent are encoded. `null` encodes them as null. */
  encodesInvalid: boolean | 'null';
  decodesInvalid: boolean;
  /** This setting has no effect here. */
  keepsBuffer: boolean;
}

export function defaultSettings(): JsonSettings {
  return {
    convertsSparse: false,
    sparseRatio: 2,
    sparseSafe: 10,
    encodeDepth: 1_000,
    decodeDepth: 1_000,
    precision: 14,
    encodesInvalid: false,
    decodesInvalid: true,
    keepsBuffer: true,
  };
}

const MAX_INT32 = 2 ** 31 - 1;

/** Reads an integer argument, or returns the current setting if it is omitted. */
function integerOption(args: Arguments, at: number, current: number, min: number, max = MAX_INT32): number {
  if (args.values[at] === undefined) return current;
  const value = args.integer(at);
  if (value < min || value > max) throw args.argumentError(0, `expected integer between ${min} and ${max}`);
  return value;
}

function enumOption<Choice extends boolean | 'null'>(
  args: Arguments,
  current: Choice,
  others: readonly Choice[],
): Choice {
  const value: Value = args.values[0];
  if (value === undefined) return current;
  const wanted = typeof value === 'boolean' ? value : ({ on: true, off: false }[args.text(0)] ?? args.text(0));
  const found = others.find((one) => one === wanted);
  if (found === undefined) throw args.argumentError(0, `invalid option '${args.text(0)}'`);
  return found;
}

/** @param settingsOf Returns the settings that a call applies to. */
export function jsonSettingFunctions(settingsOf: (args: Arguments) => JsonSettings): Readonly<Record<string, Builtin>> {
  const booleans = [true, false] as const;
  const setting =
    <Name extends keyof JsonSettings>(
      name: Name,
      read: (args: Arguments, current: JsonSettings[Name]) => JsonSettings[Name],
    ) =>
    (args: Arguments): readonly Value[] => {
      if (args.count > 1) throw args.argumentError(1, 'found too many arguments');
      const settings = settingsOf(args);
      settings[name] = read(args, settings[name]);
      return [settings[name]];
    };
  return {
    encode_sparse_array(args) {
      if (args.count > 3) throw args.argumentError(3, 'found too many arguments');
      const settings = settingsOf(args);
      settings.convertsSparse = enumOption<boolean>(args, settings.convertsSparse, booleans);
      settings.sparseRatio = integerOption(args, 1, settings.sparseRatio, 0);
      settings.sparseSafe = integerOption(args, 2, settings.sparseSafe, 0);
      return [settings.convertsSparse, settings.sparseRatio, settings.sparseSafe];
    },
    encode_max_depth: setting('encodeDepth', (args, current) => integerOption(args, 0, current, 1)),
    decode_max_depth: setting('decodeDepth', (args, current) => integerOption(args, 0, current, 1)),
    encode_number_precision: setting('precision', (args, current) => integerOption(args, 0, current, 1, 14)),
    encode_keep_buffer: setting('keepsBuffer', (args, current) => enumOption<boolean>(args, current, booleans)),
    encode_invalid_numbers: setting('encodesInvalid', (args, current) =>
      enumOption<boolean | 'null'>(args, current, [...booleans, 'null']),
    ),
    decode_invalid_numbers: setting('decodesInvalid', (args, current) => enumOption<boolean>(args, current, booleans)),
  };
}
