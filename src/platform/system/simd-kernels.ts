/**
 * Assembles two loops of WebAssembly SIMD (wasm-assembler.ts).
 *
 * WebAssembly reads only its own memory, so the input is copied there in pieces that fit the processor's cache.
 */
import { setBytes } from '../../base/bytes.js';
import type { SimdKernels } from '../../base/kernels.js';
import {
  and,
  type Code,
  constant,
  doWhile,
  get,
  I32,
  increase,
  instantiate,
  isBelow,
  leb,
  set,
  V128,
  type WasmFunction,
} from './wasm-assembler.js';

/** The input starts at address 0, and the output follows it. */
const INPUT_BYTES = 32 * 1024;
const VECTOR_BYTES = 16;
const LINE_BYTES = 512;
/** Each step of a line depends on the one before, so several lines are interleaved. */
const LINES = [0, 1, 2, 3];

/** The parameter and the locals of both functions. One vector per interleaved line follows. */
const [INPUT_END, AT, OUT, VECTOR] = [0, 1, 2, 3];

const simd = (opcode: number, ...operands: Code[]): Code => [
  ...operands.flat(),
  0xfd,
  ...(opcode < 0x80 ? [opcode] : leb(opcode)),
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

function assemble(): Record<'lanes' | 'ones', WasmFunction> {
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
  const locals = [
    [2, I32],
    [LINES.length, V128],
  ] as const;
  return { lanes: { locals, code: lanes }, ones: { locals, code: ones } };
}

/** @throws Error if WebAssembly or its SIMD instructions are not available. */
export function compileSimdKernels(): SimdKernels {
  const { memory, lanes, ones } = instantiate(assemble());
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
