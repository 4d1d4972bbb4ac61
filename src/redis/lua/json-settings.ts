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

export function usualSettings(): JsonSettings {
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
function whole(args: Arguments, at: number, now: number, min: number, max = MAX_INT32): number {
  if (args.values[at] === undefined) return now;
  const value = args.integer(at);
  if (value < min || value > max) throw args.fault(0, `expected integer between ${min} and ${max}`);
  return value;
}

function choice<Choice extends boolean | 'null'>(args: Arguments, now: Choice, others: readonly Choice[]): Choice {
  const value: Value = args.values[0];
  if (value === undefined) return now;
  const wanted = typeof value === 'boolean' ? value : ({ on: true, off: false }[args.text(0)] ?? args.text(0));
  const found = others.find((one) => one === wanted);
  if (found === undefined) throw args.fault(0, `invalid option '${args.text(0)}'`);
  return found;
}

/** @param settingsOf Returns the settings that a call applies to. */
export function jsonSettingFunctions(settingsOf: (args: Arguments) => JsonSettings): Readonly<Record<string, Builtin>> {
  const eitherWay = [true, false] as const;
  const setting =
    <Name extends keyof JsonSettings>(
      name: Name,
      read: (args: Arguments, now: JsonSettings[Name]) => JsonSettings[Name],
    ) =>
    (args: Arguments): readonly Value[] => {
      if (args.count > 1) throw args.fault(1, 'found too many arguments');
      const settings = settingsOf(args);
      settings[name] = read(args, settings[name]);
      return [settings[name]];
    };
  return {
    encode_sparse_array(args) {
      if (args.count > 3) throw args.fault(3, 'found too many arguments');
      const settings = settingsOf(args);
      settings.convertsSparse = choice<boolean>(args, settings.convertsSparse, eitherWay);
      settings.sparseRatio = whole(args, 1, settings.sparseRatio, 0);
      settings.sparseSafe = whole(args, 2, settings.sparseSafe, 0);
      return [settings.convertsSparse, settings.sparseRatio, settings.sparseSafe];
    },
    encode_max_depth: setting('encodeDepth', (args, now) => whole(args, 0, now, 1)),
    decode_max_depth: setting('decodeDepth', (args, now) => whole(args, 0, now, 1)),
    encode_number_precision: setting('precision', (args, now) => whole(args, 0, now, 1, 14)),
    encode_keep_buffer: setting('keepsBuffer', (args, now) => choice<boolean>(args, now, eitherWay)),
    encode_invalid_numbers: setting('encodesInvalid', (args, now) =>
      choice<boolean | 'null'>(args, now, [...eitherWay, 'null']),
    ),
    decode_invalid_numbers: setting('decodesInvalid', (args, now) => choice<boolean>(args, now, eitherWay)),
  };
}
