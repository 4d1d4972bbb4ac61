import type { Paced } from '../../base/paced.js';
import { type Arguments, type Builtin, pausable } from './arguments.js';
import { format } from './format.js';
import { Match } from './patterns.js';
import { TextBuilder } from './text-builder.js';
import { LuaTable, isTruthy, toText, typeOf, type Value, type Values } from './values.js';

/** Lua's own limit. */
const MAX_RESULTS = 8_000;
/** The number of characters transformed per step. */
const CHARS_PER_STEP = 8;
const SPECIAL = /[\^$*+?.([%-]/;

/** Resolves a 1-based position, where negative positions count from the end. */
function offsetOf(at: number, length: number): number {
  return at < 0 ? Math.max(length + at + 1, 0) : at;
}

function* find(args: Arguments, isFind: boolean): Paced<Values> {
  const [text, pattern] = [args.text(0), args.text(1)];
  const start = Math.min(Math.max(offsetOf(args.integer(2, 1), text.length) - 1, 0), text.length);
  if (isFind && (isTruthy(args.values[3]) || !SPECIAL.test(pattern))) {
    args.machine.scan(text.length - start);
    const at = text.indexOf(pattern, start);
    return at < 0 ? [undefined] : [at + 1, at + pattern.length];
  }
  const isAnchored = pattern.startsWith('^');
  const match = new Match(args.machine, text, pattern);
  for (let from = start; from <= text.length; from++) {
    const end = match.at(from, isAnchored ? 1 : 0);
    if (end !== undefined) {
      const captures = isFind && match.captureCount === 0 ? [] : match.values(from, end);
      return isFind ? [from + 1, end, ...captures] : captures;
    }
    if (isAnchored) break;
    if (args.machine.isPauseDue) yield;
  }
  return [undefined];
}

function gmatch(args: Arguments): Values {
  const [text, pattern] = [args.text(0), args.text(1)];
  const match = new Match(args.machine, text, pattern);
  let from = 0;
  const next = (): Values => {
    for (; from <= text.length; from++) {
      const start = from;
      const end = match.at(start);
      if (end === undefined) continue;
      from = end === start ? end + 1 : end;
      return match.values(start, end);
    }
    return [undefined];
  };
  return [next];
}

function* replace(args: Arguments): Paced<Values> {
  const [text, pattern] = [args.text(0), args.text(1)];
  const by = args.values[2];
  if (toText(by) === undefined && !(by instanceof LuaTable) && typeof by !== 'function') {
    throw args.argumentError(2, 'string/function/table expected');
  }
  const max = args.integer(3, text.length + 1);
  const isAnchored = pattern.startsWith('^');
  const match = new Match(args.machine, text, pattern);
  const output = new TextBuilder(args.machine);
  let [at, count] = [0, 0];
  while (count < max) {
    const end = match.at(at, isAnchored ? 1 : 0);
    if (end !== undefined) {
      count++;
      const part = replacement(args, by, match, text.slice(at, end), match.values(at, end));
      args.machine.make(part.length);
      output.add(part);
    }
    if (end !== undefined && end > at) at = end;
    else if (at < text.length) output.add(text[at++] ?? '');
    else break;
    if (isAnchored) break;
    if (args.machine.isPauseDue) yield;
  }
  output.add(text.slice(at));
  args.machine.make(text.length);
  return [output.finish(), count];
}

function replacement({ machine }: Arguments, by: Value, match: Match, matched: string, captures: Values): string {
  const template = machine.toText(by);
  if (template !== undefined) {
    return template.replace(/%([\s\S]?)/g, (_, sign: string) => {
      if (sign === '0') return matched;
      if (sign === '') return '\0';
      if (!/\d/.test(sign)) return sign;
      if (sign === '1' && match.captureCount === 0) return matched;
      return toText(match.capture(Number(sign) - 1)) ?? '';
    });
  }
  const value = typeof by === 'function' ? by(captures)[0] : machine.index(by, captures[0]);
  if (!isTruthy(value)) return matched;
  const converted = machine.toText(value);
  if (converted === undefined) throw machine.error(`invalid replacement value (a ${typeOf(value)})`);
  return converted;
}

/** @param change Transforms a piece of the text, which starts at `at`. */
function transformer(change: (piece: string, text: string, at: number) => string): Builtin {
  return pausable(function* (args) {
    const { machine } = args;
    const text = args.text(0);
    const output = new TextBuilder(machine);
    machine.make(text.length);
    yield* output.addMapped(text, (piece, at) => {
      machine.step(piece.length / CHARS_PER_STEP);
      return change(piece, text, at);
    });
    return [output.finish()];
  });
}

export const STRING_LIBRARY: Readonly<Record<string, Builtin>> = {
  byte(args) {
    const text = args.text(0);
    const from = offsetOf(args.integer(1, 1), text.length);
    const to = Math.min(offsetOf(args.integer(2, from), text.length), text.length);
    if (to - from >= MAX_RESULTS) throw args.machine.error('string slice too long');
    args.machine.pass(Math.max(to - from, 0));
    return Array.from(text.slice(Math.max(from, 1) - 1, to), (character) => character.charCodeAt(0));
  },
  char(args) {
    const codes = args.values.map((_, i) => args.integer(i));
    const wrong = codes.findIndex((code) => code < 0 || code > 255);
    if (wrong >= 0) throw args.argumentError(wrong, 'invalid value');
    return [String.fromCharCode(...codes)];
  },
  find: (args) => args.paced(find(args, true)),
  format: (args) => [format(args)],
  gfind: gmatch,
  gmatch: gmatch,
  gsub: pausable(replace),
  len: (args) => [args.text(0).length],
  lower: transformer((text) => text.replace(/[A-Z]+/g, (letters) => letters.toLowerCase())),
  match: (args) => args.paced(find(args, false)),
  rep(args) {
    const text = args.text(0);
    const times = Math.max(args.integer(1), 0);
    args.machine.make(text.length * times);
    return [args.machine.flattened(text.repeat(times))];
  },
  reverse: transformer(({ length }, text, at) =>
    Buffer.from(text.slice(-at - length, text.length - at), 'latin1')
      .reverse()
      .toString('latin1'),
  ),
  sub(args) {
    const text = args.text(0);
    const from = offsetOf(args.integer(1), text.length);
    return [text.slice(Math.max(from, 1) - 1, offsetOf(args.integer(2, -1), text.length))];
  },
  upper: transformer((text) => text.replace(/[a-z]+/g, (letters) => letters.toUpperCase())),
};
