/** Implements Lua BitOp, the 32-bit bitwise operations. */
import type { Arguments, Builtin } from './arguments.js';

/** Returns the low 32 bits of an argument as a signed integer. */
function bitsOf(args: Arguments, at: number): number {
  const value = args.number(at);
  // Ties round to even.
  const floor = Math.floor(value);
  const isUp = value - floor > 0.5 || (value - floor === 0.5 && floor % 2 !== 0);
  return (isUp ? floor + 1 : floor) | 0;
}

const all = (work: (a: number, b: number) => number): Builtin => {
  return (args) => [
    args.values.slice(1).reduce((bits: number, _, i) => work(bits, bitsOf(args, i + 1)), bitsOf(args, 0)),
  ];
};
const shift = (work: (bits: number, by: number) => number): Builtin => {
  return (args) => [work(bitsOf(args, 0), bitsOf(args, 1) & 31) | 0];
};

export const BIT_LIBRARY: Readonly<Record<string, Builtin>> = {
  arshift: shift((bits, by) => bits >> by),
  band: all((a, b) => a & b),
  bnot: (args) => [~bitsOf(args, 0)],
  bor: all((a, b) => a | b),
  bswap(args) {
    const bits = bitsOf(args, 0);
    return [(bits >>> 24) | ((bits >>> 8) & 0xff00) | ((bits & 0xff00) << 8) | (bits << 24)];
  },
  bxor: all((a, b) => a ^ b),
  lshift: shift((bits, by) => bits << by),
  rol: shift((bits, by) => (bits << by) | (bits >>> ((32 - by) & 31))),
  ror: shift((bits, by) => (bits >>> by) | (bits << ((32 - by) & 31))),
  rshift: shift((bits, by) => bits >>> by),
  tobit: (args) => [bitsOf(args, 0)],
  tohex(args) {
    const digits = args.count > 1 ? bitsOf(args, 1) : 8;
    const text = (bitsOf(args, 0) >>> 0)
      .toString(16)
      .padStart(8, '0')
      .slice(-Math.min(Math.abs(digits), 8) || 8);
    return [digits === 0 ? '' : digits < 0 ? text.toUpperCase() : text];
  },
};
