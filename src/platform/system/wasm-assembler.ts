/**
 * Assembles small WebAssembly modules, which need no compiler or binary. Each function returns the encoding of the
 * instruction that it names, after those of its operands (WebAssembly Core Specification 2.0, section 5).
 */

export type Code = readonly number[];

/** A function with one 32-bit parameter, which is local 0, and no result. */
export interface WasmFunction {
  readonly locals: readonly (readonly [count: number, type: number])[];
  readonly code: Code;
}

type Exports<Name extends string> = Readonly<Record<Name, (parameter: number) => void>> & {
  readonly memory: { readonly buffer: ArrayBuffer };
};

/** The types of Node 20 lack this global. */
declare const WebAssembly: {
  Module: new (bytes: Uint8Array) => object;
  Instance: new <Name extends string>(module: object) => { readonly exports: Exports<Name> };
};

export const [I32, I64, V128] = [0x7f, 0x7e, 0x7b];
const [FUNCTION_TYPE, NO_RESULT, END] = [0x60, 0x40, 0x0b];

/** Encodes a number from 0 on in LEB128, so that it is read alike as signed and as unsigned. */
export const leb = (value: number): Code => (value < 64 ? [value] : [(value & 0x7f) | 0x80, ...leb(value >>> 7)]);
const sized = (code: Code): Code => [...leb(code.length), ...code];
const list = (...items: Code[]): Code => [items.length, ...items.flat()];
const section = (id: number, ...items: Code[]): Code => [id, ...sized(list(...items))];
const exported = (name: string, kind: number, index: number): Code => [...sized([...Buffer.from(name)]), kind, index];

export const constant = (value: number): Code => [0x41, ...leb(value)];
export const get = (local: number): Code => [0x20, local];
export const set = (local: number, value: Code): Code => [...value, 0x21, local];
export const increase = (local: number, by: number): Code => set(local, [...get(local), ...constant(by), 0x6a]);
export const and = (a: Code, b: Code): Code => [...a, ...b, 0x71];
export const isBelow = (a: Code, b: Code): Code => [...a, ...b, 0x49];
export const doWhile = (condition: Code, ...body: Code[]): Code => [
  0x03,
  NO_RESULT,
  ...body.flat(),
  ...condition,
  0x0d,
  0,
  END,
];

/**
 * Returns these functions, and their memory of 64 KiB.
 * @throws Error if WebAssembly or one of the instructions is not available.
 */
export function instantiate<Name extends string>(functions: Readonly<Record<Name, WasmFunction>>): Exports<Name> {
  const entries = Object.entries<WasmFunction>(functions);
  const module = [
    [...Buffer.from('\0asm'), 1, 0, 0, 0],
    section(1, [FUNCTION_TYPE, 1, I32, 0]),
    section(3, ...entries.map(() => [0])),
    section(5, [0, 1]),
    section(7, exported('memory', 2, 0), ...entries.map(([name], i) => exported(name, 0, i))),
    section(10, ...entries.map(([, { locals, code }]) => sized([...list(...locals), ...code, END]))),
  ];
  return new WebAssembly.Instance<Name>(new WebAssembly.Module(Uint8Array.from(module.flat()))).exports;
}
