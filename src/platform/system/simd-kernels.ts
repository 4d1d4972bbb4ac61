/**
 * Assembles two loops of WebAssembly SIMD, which need no compiler or binary. Each function below returns the encoding of
 * the instruction that it names, after those of its operands (WebAssembly Core Specification 2.0, section 5).
 *
 * WebAssembly reads only its own memory, so the input is copied there in pieces that fit the processor's cache.
 */
import { setBytes } from '../../base/bytes.js';
import type { SimdKernels } from '../../base/kernels.js';

type Code = readonly number[];

/** The types of Node 20 lack this global. */
declare const WebAssembly: {
  Module: new (bytes: Uint8Array) => object;
  Instance: new (module: object) => {
    readonly exports: { readonly memory: { readonly buffer: ArrayBuffer } } & Record<
      'lanes' | 'ones',
      (end: number) => void
    >;
  };
};

/** The input starts at address 0, and the output follows it. */
const INPUT_BYTES = 32 * 1024;
const VECTOR_BYTES = 16;
const LINE_BYTES = 512;
/** Each step of a line depends on the one before, so several lines are interleaved. */
const LINES = [0, 1, 2, 3];

const [I32, V128, FUNCTION_TYPE, NO_RESULT, END] = [0x7f, 0x7b, 0x60, 0x40, 0x0b];
/** The parameter and the locals of both functions. One vector per interleaved line follows. */
const [INPUT_END, AT, OUT, VECTOR] = [0, 1, 2, 3];

/** Encodes a number from 0 on in LEB128, so that it is read alike as signed and as unsigned. */
const leb = (value: number): Code => (value < 64 ? [value] : [(value & 0x7f) | 0x80, ...leb(value >>> 7)]);
const sized = (code: Code): Code => [...leb(code.length), ...code];
const list = (...items: Code[]): Code => [items.length, ...items.flat()];
const simd = (opcode: number, ...operands: Code[]): Code => [
  ...operands.flat(),
  0xfd,
  ...(opcode < 0x80 ? [opcode] : leb(opcode)),
];

const constant = (value: number): Code => [0x41, ...leb(value)];
const get = (local: number): Code => [0x20, local];
const set = (local: number, value: Code): Code => [...value, 0x21, local];
const increase = (local: number, by: number): Code => set(local, [...get(local), ...constant(by), 0x6a]);
const and = (a: Code, b: Code): Code => [...a, ...b, 0x71];
const isBelow = (a: Code, b: Code): Code => [...a, ...b, 0x49];
const doWhile = (condition: Code, ...body: Code[]): Code => [
  0x03,
  NO_RESULT,
  ...body.flat(),
  ...condition,
  0x0d,
  0,
  END,
];
const load = (offset: number): Code => [...simd(0x00, get(AT)), 4, ...leb(offset)];
const store = (offset: number, value: Code): Code => [...simd(0x0b, get(OUT), value), 4, ...leb(INPUT_BYTES + offset)];
const xor = (a: Code, b: Code): Code => simd(0x51, a, b);
const splat = (value: number): Code => simd(0x11, constant(value));
const shiftLeft = (words: Code, bits: number): Code => simd(0xab, words, constant(bits));
const shiftRight = (words: Code, bits: number): Code => simd(0xad, words, constant(bits));
const addHalfWords = (a: Code, b: Code): Code => simd(0x8e, a, b);
const popCount = (bytes: Code): Code => simd(0x62, bytes);
const addBytePairs = (bytes: Code): Code => simd(0x7d, bytes);

/** One round of the loop in `sumOfLine` (store/segments/line-sums.ts). */
function advance(line: number): Code {
  const lanes = get(VECTOR + line);
  const terms = [shiftLeft(lanes, 13), shiftRight(lanes, 17), shiftLeft(lanes, 5), load(line * LINE_BYTES)];
  return terms.flatMap((term) => set(VECTOR + line, xor(lanes, term)));
}

function assemble(): Uint8Array {
  const hasInput = isBelow(get(AT), get(INPUT_END));
  const lanes = doWhile(
    hasInput,
    ...LINES.map((line) => set(VECTOR + line, splat(0))),
    doWhile(and(get(AT), constant(LINE_BYTES - 1)), ...LINES.map(advance), increase(AT, VECTOR_BYTES)),
    ...LINES.map((line) => store(line * VECTOR_BYTES, get(VECTOR + line))),
    increase(AT, (LINES.length - 1) * LINE_BYTES),
    increase(OUT, LINES.length * VECTOR_BYTES),
  );
  // Each of the eight counters gets an eighth of the bits, which 16 bits can hold.
  const count = set(VECTOR, addHalfWords(get(VECTOR), addBytePairs(popCount(load(0)))));
  const ones = [...doWhile(hasInput, count, increase(AT, VECTOR_BYTES)), ...store(0, get(VECTOR))];
  const body = (code: Code): Code => sized([...list([2, I32], [LINES.length, V128]), ...code, END]);
  const exported = (name: string, kind: number, index: number): Code => [...sized([...Buffer.from(name)]), kind, index];
  const section = (id: number, ...items: Code[]): Code => [id, ...sized(list(...items))];
  const [types, functions, onePage] = [
    section(1, [FUNCTION_TYPE, 1, I32, 0]),
    section(3, [0], [0]),
    section(5, [0, 1]),
  ];
  const exports = section(7, exported('memory', 2, 0), exported('lanes', 0, 0), exported('ones', 0, 1));
  const header = [...Buffer.from('\0asm'), 1, 0, 0, 0];
  return Uint8Array.from([header, types, functions, onePage, exports, section(10, body(lanes), body(ones))].flat());
}

/** @throws Error if WebAssembly or its SIMD instructions are not available. */
export function compileSimdKernels(): SimdKernels {
  const { memory, lanes, ones } = new WebAssembly.Instance(new WebAssembly.Module(assemble())).exports;
  const input = new Uint8Array(memory.buffer, 0, INPUT_BYTES);
  const [words, counts] = [new Int32Array(memory.buffer, INPUT_BYTES), new Uint16Array(memory.buffer, INPUT_BYTES, 8)];
  return {
    maxBytes: INPUT_BYTES,
    lanesOf(lines) {
      setBytes(input, lines, 0);
      lanes(lines.length);
      return words;
    },
    countOnes(bytes) {
      setBytes(input, bytes, 0);
      input.fill(0, bytes.length, bytes.length + VECTOR_BYTES);
      ones(bytes.length);
      return counts.reduce((sum, count) => sum + count, 0);
    },
  };
}
