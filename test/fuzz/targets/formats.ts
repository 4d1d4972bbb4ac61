/** Helpers that build fuzz targets from a binary format's encoder and decoder, or from a text parser. */
import assert from 'node:assert/strict';
import type fc from 'fast-check';
import { MalformedBytes } from '../../../src/base/byte-reader.js';
import { DcacheError, type ErrorCode } from '../../../src/base/errors.js';
import type { Group, Target } from '../target.js';

export interface Format<T> {
  readonly name: string;
  readonly group: Group;
  readonly some: fc.Arbitrary<T>;
  readonly encode: (value: T) => Uint8Array;
  /** Returning undefined also counts as a rejection. */
  readonly decode: (bytes: Uint8Array) => T | undefined;
  readonly fixChecksums?: (input: Uint8Array) => void;
  /** The default is MalformedBytes. */
  readonly refusal?: (error: unknown) => boolean;
}

/** The error that stands for a parser's result of undefined. */
class Refused extends Error {}

export const isMalformed = (error: unknown): boolean => error instanceof MalformedBytes;

export const isError =
  (...codes: readonly ErrorCode[]) =>
  (error: unknown): boolean =>
    error instanceof DcacheError && codes.includes(error.code);

/** Creates a target whose decoded values must round-trip. */
export function formatTarget<T>(format: Format<T>): Target {
  const { name, group, some, encode, decode, fixChecksums, refusal = isMalformed } = format;
  return {
    name,
    group,
    corpus: some.map(encode),
    ...(fixChecksums === undefined ? {} : { fixChecksums }),
    read: (input) => {
      const value = accepted(decode(input));
      assert.deepEqual(decode(encode(value)), value);
    },
    isRefusal: (error) => error instanceof Refused || refusal(error),
  };
}

export interface TextParser<T> {
  readonly name: string;
  readonly group: Group;
  readonly corpus: fc.Arbitrary<string>;
  readonly words?: readonly string[];
  /** Returning undefined also counts as a rejection. */
  readonly parse: (text: string) => T | undefined | Promise<T | undefined>;
  /** Throws unless the value is one that the rest of the program may be given. */
  readonly check?: (value: T) => void;
  readonly refusal?: (error: unknown) => boolean;
}

export function textTarget<T>(parser: TextParser<T>): Target {
  const { name, group, corpus, words, parse, check, refusal } = parser;
  const decoder = new TextDecoder();
  const encoder = new TextEncoder();
  return {
    name,
    group,
    corpus: corpus.map((text) => encoder.encode(text)),
    ...(words === undefined ? {} : { words }),
    read: async (input) => {
      const value = accepted(await parse(decoder.decode(input)));
      check?.(value);
    },
    isRefusal: (error) => error instanceof Refused || refusal?.(error) === true,
  };
}

function accepted<T>(value: T | undefined): T {
  if (value === undefined) throw new Refused();
  return value;
}
