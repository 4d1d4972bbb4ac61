/**
 * Assembles CRC-64 in WebAssembly, which has the 64-bit integers that JavaScript lacks, but no carry-less multiplication.
 * It uses slicing-by-16 (see redis/rdb/crc64.ts). Only the first half of a block depends on the checksum so far, so the
 * processor looks up the second half ahead of time.
 */
import { setBytes } from '../../base/bytes.js';
import { CRC64_BLOCK_BYTES, CRC64_POLYNOMIAL } from '../../base/kernels.js';
import {
  and,
  type Code,
  constant,
  doWhile,
  get,
  I32,
  I64,
  increase,
  instantiate,
  isBelow,
  leb,
  set,
} from './wasm-assembler.js';

/** The memory has the input, the checksum, and one table for each number of bytes that follow in a block. */
const INPUT_BYTES = 8 * 1024;
const STATE_AT = INPUT_BYTES;
const TABLES_AT = STATE_AT + 64;
const TABLE_BYTES = 256 * 8;

const [INPUT_END, AT, CRC] = [0, 1, 2];

const load = (address: Code, offset: number): Code => [...address, 0x29, 3, ...leb(offset)];
const loadByte = (address: Code, offset: number): Code => [...address, 0x2d, 0, ...leb(offset)];
const store = (address: Code, value: Code): Code => [...address, ...value, 0x37, 3, 0];
const xor = (a: Code, b: Code): Code => [...a, ...b, 0x85];
/** Shifts a 64-bit integer to the right, and keeps the low half. */
const bitsFrom = (value: Code, bit: number): Code => [...value, 0x42, bit, 0x88, 0xa7];
const timesEight = (value: Code): Code => [...value, ...constant(3), 0x74];

/** Returns the term of the byte at `position` in a block. */
function term(position: number): Code {
  const byte = position < 8 ? and(bitsFrom(get(CRC), 8 * position), constant(255)) : loadByte(get(AT), position);
  return load(timesEight(byte), TABLES_AT + (CRC64_BLOCK_BYTES - 1 - position) * TABLE_BYTES);
}

/** A balanced tree keeps the chain of dependent instructions short. */
function sumOfTerms(from: number, count: number): Code {
  return count === 1 ? term(from) : xor(sumOfTerms(from + count / 2, count / 2), sumOfTerms(from, count / 2));
}

function fillTables(tables: BigUint64Array): void {
  for (let byte = 0; byte < 256; byte++) {
    let crc = BigInt(byte);
    for (let bit = 0; bit < 8; bit++) crc = (crc >> 1n) ^ ((crc & 1n) * CRC64_POLYNOMIAL);
    tables[byte] = crc;
  }
  for (let i = 256; i < tables.length; i++)
    tables[i] = (tables[i - 256]! >> 8n) ^ tables[Number(tables[i - 256]! & 255n)]!;
}

/** @throws Error if WebAssembly is not available. */
export function compileCrc64Kernel(): (state: Int32Array, blocks: Uint8Array) => void {
  const code = [
    set(CRC, load(constant(STATE_AT), 0)),
    doWhile(
      isBelow(get(AT), get(INPUT_END)),
      set(CRC, xor(get(CRC), load(get(AT), 0))),
      set(CRC, sumOfTerms(0, CRC64_BLOCK_BYTES)),
      increase(AT, CRC64_BLOCK_BYTES),
    ),
    store(constant(STATE_AT), get(CRC)),
  ].flat();
  const { memory, update } = instantiate({
    update: {
      locals: [
        [1, I32],
        [1, I64],
      ],
      code,
    },
  });
  fillTables(new BigUint64Array(memory.buffer, TABLES_AT, 256 * CRC64_BLOCK_BYTES));
  const [input, halves] = [new Uint8Array(memory.buffer, 0, INPUT_BYTES), new Int32Array(memory.buffer, STATE_AT, 2)];
  return (state, blocks) => {
    halves.set(state);
    for (let at = 0; at < blocks.length; at += INPUT_BYTES) {
      const piece = blocks.subarray(at, at + INPUT_BYTES);
      setBytes(input, piece, 0);
      update(piece.length);
    }
    state.set(halves);
  };
}
