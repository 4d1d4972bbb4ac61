/** Converts JSON numbers. As in Redis, an integer of 64 bits is exact, and any other number is a double. */

export type JsonNumber = bigint | number;

export function isExactInteger(value: bigint): boolean {
  return value >= -(2n ** 63n) && value < 2n ** 64n;
}

/** @param text A number in JSON's syntax. */
export function parseNumber(text: string): JsonNumber {
  const integer = /^(?:0|-?[1-9]\d{0,19})$/.test(text) ? BigInt(text) : undefined;
  return integer !== undefined && isExactInteger(integer) ? integer : Number(text);
}

/** Returns the shortest text that is parsed as the same number of the same type. */
export function formatNumber(value: JsonNumber): string {
  if (typeof value === 'bigint') return String(value);
  if (value === 0) return Object.is(value, 0) ? '0.0' : '-0.0';
  if (Math.abs(value) >= 1e16 || Math.abs(value) < 1e-5) return value.toExponential().replace('+', '');
  return Number.isInteger(value) ? `${value}.0` : String(value);
}

export function compareNumbers(a: JsonNumber, b: JsonNumber): number {
  return Number(a > b) - Number(a < b);
}
