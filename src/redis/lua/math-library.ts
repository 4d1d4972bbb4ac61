import type { Builtin } from './arguments.js';

/** Redis's random number generator. Its state carries over between scripts unless one sets a seed. */
export class Random {
  private state = 0n;

  /** @param seed Must differ between interpreter states, so that their scripts draw different numbers. */
  constructor(seed: number) {
    this.seed(seed);
  }

  seed(value: number): void {
    this.state = (BigInt.asUintN(32, BigInt(Math.trunc(value))) << 16n) | 0x330en;
  }

  /** Returns a number from 0 to 2^31 - 1. */
  next(): number {
    this.state = (this.state * 0x5deece66dn + 0xbn) & 0xffffffffffffn;
    return Number(this.state >> 17n);
  }
}

const RANGE = 2 ** 31 - 1;

export const MATH_CONSTANTS = { pi: Math.PI, huge: Infinity } as const;

function frexp(value: number): [fraction: number, exponent: number] {
  if (value === 0 || !Number.isFinite(value)) return [value, 0];
  let exponent = Math.max(-1023, Math.floor(Math.log2(Math.abs(value))) + 1);
  let fraction = value * 2 ** -exponent;
  while (Math.abs(fraction) < 0.5) {
    fraction *= 2;
    exponent--;
  }
  while (Math.abs(fraction) >= 1) {
    fraction /= 2;
    exponent++;
  }
  return [fraction, exponent];
}

const of = (work: (value: number) => number): Builtin => {
  return (args) => [work(args.number(0))];
};

export function mathLibrary(random: Random): Readonly<Record<string, Builtin>> {
  const modulo: Builtin = (args) => [args.number(0) % args.number(1)];
  return {
    abs: of(Math.abs),
    acos: of(Math.acos),
    asin: of(Math.asin),
    atan: of(Math.atan),
    ceil: of(Math.ceil),
    cos: of(Math.cos),
    cosh: of(Math.cosh),
    exp: of(Math.exp),
    floor: of(Math.floor),
    log: of(Math.log),
    log10: of(Math.log10),
    sin: of(Math.sin),
    sinh: of(Math.sinh),
    sqrt: of(Math.sqrt),
    tan: of(Math.tan),
    tanh: of(Math.tanh),
    deg: of((value) => value / (Math.PI / 180)),
    rad: of((value) => value * (Math.PI / 180)),
    atan2: (args) => [Math.atan2(args.number(0), args.number(1))],
    fmod: modulo,
    mod: modulo,
    frexp: (args) => frexp(args.number(0)),
    ldexp: (args) => [args.number(0) * 2 ** args.integer(1)],
    max: (args) => [args.values.reduce((max: number, _, i) => Math.max(max, args.number(i)), args.number(0))],
    min: (args) => [args.values.reduce((min: number, _, i) => Math.min(min, args.number(i)), args.number(0))],
    modf(args) {
      const value = args.number(0);
      const integral = Math.trunc(value);
      return [integral, Number.isFinite(value) ? value - integral : 0];
    },
    pow: (args) => [args.number(0) ** args.number(1)],
    random(args) {
      const share = (random.next() % RANGE) / RANGE;
      if (args.count === 0) return [share];
      const [low, high] = args.count === 1 ? [1, args.integer(0)] : [args.integer(0), args.integer(1)];
      if (low > high) throw args.argumentError(args.count - 1, 'interval is empty');
      return [Math.floor(share * (high - low + 1)) + low];
    },
    randomseed(args) {
      random.seed(args.integer(0));
      return [];
    },
  };
}
