/**
 * Defines the erasure code: which packets of the data shards are XORed into each packet of a parity shard.
 *
 * A shard is split into w packets of equal length. Parity shard j is the sum over the data positions d of C[j][d] times
 * data shard d in GF(2^w), where multiplication by a constant is a w x w bit matrix (Cauchy Reed-Solomon: Blömer et al.
 * 1995; Plank and Xu 2006 on making the matrix sparse). Coding therefore consists of XORs of whole packets. Row 0 of C
 * is all ones, so the first parity shard is the plain XOR of the data shards.
 *
 * The matrices are bit for bit those of @ronomon/reed-solomon, as returned by its `create(k, m)`.
 */
import { assert } from '../../base/assert.js';
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { BitMatrix } from './bit-matrix.js';
import { type FieldWidth, GaloisField } from './galois-field.js';

export interface ErasureCode {
  /** The number of data positions, which are 0..k-1 of a group. */
  readonly k: number;
  /** The number of parity positions, which are k..k+m-1 of a group. */
  readonly m: number;
  /** w, the number of packets that a shard is split into. */
  readonly packetsPerShard: FieldWidth;
  /** The coefficients C[j][d]: m rows of k nonzero elements of GF(2^w). */
  readonly coefficients: readonly (readonly number[])[];
  /** The (m w) x (k w) bit matrix. Row j w + b selects the packets whose sum is packet b of parity shard j. */
  readonly matrix: BitMatrix;
}

/**
 * Returns the code for k data and m parity positions. It is pure and deterministic, so every node computes the same
 * code.
 * @param k 1..24.
 * @param m 0..6. With 0, every segment is stored once and nothing can be rebuilt.
 * @throws INVALID_ARGUMENT if k or m is not an integer in its range.
 */
export function erasureCode(k: number, m: number): ErasureCode {
  requireInRange('k (data positions)', k, 1, LIMITS.maxDataPositions);
  requireInRange('m (parity positions)', m, 0, LIMITS.maxParityPositions);
  if (m === 0) return { k, m, packetsPerShard: 2, coefficients: [], matrix: new BitMatrix(0, k * 2) };
  const parameters = codeParameters(k, m);
  const field = new GaloisField(parameters.width, parameters.polynomial);
  const coefficients = m <= 2 ? lightestRows(field, k, m) : cauchyRows(field, k, m, parameters);
  const matrix = expandToBits(field, coefficients);
  assert(countOnes(matrix) === parameters.ones, 'the bit matrix has as many ones as the table states');
  return { k, m, packetsPerShard: field.width, coefficients, matrix };
}

function requireInRange(name: string, value: number, low: number, high: number): void {
  if (Number.isInteger(value) && value >= low && value <= high) return;
  throw new DcacheError('INVALID_ARGUMENT', `${name} is ${value}; it must be an integer from ${low} to ${high}`);
}

/**
 * Returns the rows for m <= 2: a row of ones, then the k distinct elements of lowest weight. Any two columns are
 * independent.
 */
function lightestRows(field: GaloisField, k: number, m: number): number[][] {
  const rows = [new Array<number>(k).fill(1), field.elementsByWeight().slice(0, k)];
  return rows.slice(0, m);
}

/**
 * Returns the rows of a Cauchy matrix 1 / (y_j + x_d), in which every square submatrix is invertible. Scaling rows and
 * columns preserves that, so the columns are scaled to make row 0 all ones, and each other row is scaled by its element
 * that leaves the fewest ones.
 */
function cauchyRows(field: GaloisField, k: number, m: number, { cauchy }: CodeParameters): number[][] {
  assert(cauchy !== null, 'three and more parity rows come from a Cauchy matrix');
  const element = (j: number, d: number): number => field.divide(1, (cauchy.row + j) ^ (cauchy.column + d));
  return Array.from({ length: m }, (_, j) => {
    const row = Array.from({ length: k }, (__, d) => field.divide(element(j, d), element(0, d)));
    return j === 0 ? row : lightestMultiple(field, row);
  });
}

function lightestMultiple(field: GaloisField, row: readonly number[]): number[] {
  const weigh = (elements: readonly number[]): number => elements.reduce((sum, e) => sum + field.weight(e), 0);
  let lightest = [...row];
  for (const divisor of row) {
    const candidate = row.map((element) => field.divide(element, divisor));
    if (weigh(candidate) < weigh(lightest)) lightest = candidate;
  }
  return lightest;
}

/** Expands the coefficients into a bit matrix. Column a of the w x w matrix of an element x holds the bits of x 2^a. */
function expandToBits(field: GaloisField, coefficients: readonly (readonly number[])[]): BitMatrix {
  const w = field.width;
  const matrix = new BitMatrix(coefficients.length * w, (coefficients[0]?.length ?? 0) * w);
  coefficients.forEach((row, j) => {
    row.forEach((coefficient, d) => {
      for (let a = 0; a < w; a++) {
        const product = field.multiply(coefficient, 1 << a);
        for (let b = 0; b < w; b++) if (product & (1 << b)) matrix.flip(j * w + b, d * w + a);
      }
    });
  });
  return matrix;
}

function countOnes(matrix: BitMatrix): number {
  let ones = 0;
  for (let row = 0; row < matrix.rows; row++) ones += matrix.ones(row).length;
  return ones;
}

/**
 * The field and the Cauchy matrix used by a code with k data and m parity positions. The choice is that of @ronomon/reed-solomon
 * 6.0 (MIT License, (c) Joran Dirk Greef), which searched all fields and offsets for the bit matrix with the fewest
 * ones. The table is part of our format: another choice would be another code.
 */
interface CodeParameters {
  readonly width: FieldWidth;
  readonly polynomial: number;
  /**
   * The number of ones in the resulting bit-matrix. Construction asserts it, to catch mistakes in the table or the
   * arithmetic.
   */
  readonly ones: number;
  /** The first column and row elements of the Cauchy matrix; null for m <= 2, which needs none. */
  readonly cauchy: { readonly column: number; readonly row: number } | null;
}

/** Entry m of line k (both counted from 1) is width:polynomial:ones, followed by :column:row for m >= 3. */
const TABLE = [
  '2:7:2 2:7:4 2:7:6:0:1 4:19:16:0:1 4:19:20:0:1 4:19:24:0:1',
  '2:7:4 2:7:9 4:19:28:0:4 4:19:40:0:5 4:19:51:2:9 4:19:62:4:10',
  '2:7:6 4:19:26 4:19:44:0:9 4:19:63:1:8 4:19:82:1:9 4:19:101:0:9',
  '4:19:16 4:19:36 4:19:63:0:9 4:19:89:3:11 4:19:116:3:11 4:19:145:11:4',
  '4:19:20 4:19:47 4:19:82:4:13 4:19:118:3:12 4:19:152:0:9 4:19:185:0:9',
  '4:19:24 4:19:58 4:19:102:2:12 4:19:144:2:12 4:19:186:0:9 4:19:231:0:9',
  '4:19:28 4:19:71 4:19:123:1:13 4:19:174:2:12 4:19:226:0:9 4:19:277:7:0',
  '4:19:32 4:19:84 4:19:142:2:13 4:19:205:2:12 4:19:265:0:9 4:19:328:0:8',
  '4:19:36 4:19:97 4:19:162:1:13 4:19:237:2:12 4:19:308:0:9 4:19:376:1:10',
  '4:19:40 4:19:111 4:19:186:1:13 4:19:268:0:12 4:19:347:0:11 4:19:426:0:10',
  '4:19:44 4:19:125 4:19:211:0:13 4:19:300:0:12 4:19:390:0:11 8:135:1401:58:188',
  '4:19:48 4:19:139 4:19:234:3:0 4:19:334:0:12 8:113:1269:24:208 8:135:1577:57:188',
  '4:19:52 4:19:155 4:19:261:0:13 8:135:1037:59:189 8:113:1393:27:236 8:113:1733:27:236',
  '4:19:56 4:19:171 8:169:777:4:252 8:135:1121:58:189 8:135:1508:58:189 8:135:1880:58:188',
  '4:19:60 8:135:353 8:113:836:24:209 8:135:1225:58:189 8:101:1644:28:232 8:113:2037:120:241',
  '8:29:128 8:135:380 8:113:901:22:213 8:113:1324:22:212 8:101:1765:28:232 8:101:2195:28:232',
  '8:29:136 8:135:407 8:113:960:22:213 8:135:1423:58:189 8:101:1880:27:232 8:101:2343:27:232',
  '8:29:144 8:135:434 8:113:1027:24:213 8:113:1513:22:212 8:195:2019:8:32 8:113:2500:205:126',
  '8:29:152 8:135:462 8:113:1086:22:213 8:113:1604:23:212 8:195:2131:7:32 8:195:2654:3:60',
  '8:29:160 8:135:490 8:113:1147:22:213 8:113:1695:22:212 8:195:2270:4:238 8:113:2816:21:233',
  '8:29:168 8:135:518 8:113:1225:21:213 8:113:1801:21:212 8:195:2395:3:60 8:195:2980:3:60',
  '8:29:176 8:135:546 8:113:1292:20:213 8:113:1906:21:212 8:195:2512:35:28 8:195:3135:3:60',
  '8:29:184 8:135:574 8:113:1366:19:213 8:113:2008:19:212 8:195:2652:3:238 8:113:3291:205:126',
  '8:29:192 8:135:603 8:113:1437:18:213 8:195:2110:125:91 8:195:2787:3:238 8:195:3466:42:225',
];

assert(TABLE.length === LIMITS.maxDataPositions, 'the table has a line for every k');

function parseWidth(text: string | undefined): FieldWidth {
  const width = Number(text);
  assert(width === 2 || width === 4 || width === 8, 'the field width is 2, 4 or 8');
  return width;
}

/**
 * @param k The number of data positions, 1..24.
 * @param m The number of parity positions, 1..6.
 */
function codeParameters(k: number, m: number): CodeParameters {
  const entry = TABLE[k - 1]?.split(' ')[m - 1];
  assert(entry !== undefined, 'k and m are within the table');
  const [width, polynomial, ones, column, row] = entry.split(':');
  return {
    width: parseWidth(width),
    polynomial: Number(polynomial),
    ones: Number(ones),
    cauchy: column === undefined ? null : { column: Number(column), row: Number(row) },
  };
}

/** A set of a group's positions as a bitmask, in which bit p is position p. */
export type PositionSet = number;

export const NO_POSITIONS: PositionSet = 0;

export function setOf(positions: Iterable<number>): PositionSet {
  let set = NO_POSITIONS;
  for (const position of positions) set |= 1 << position;
  return set;
}

/** Returns the set of positions 0 to count - 1. `count` is at most 30. */
export function firstPositions(count: number): PositionSet {
  return 2 ** count - 1;
}

export function hasPosition(set: PositionSet, position: number): boolean {
  return (set & (1 << position)) !== 0;
}

export function withPosition(set: PositionSet, position: number): PositionSet {
  return set | (1 << position);
}

/** Returns the positions in the set, in ascending order. */
export function positionsOf(set: PositionSet): number[] {
  const positions: number[] = [];
  for (let rest = set; rest !== 0; rest &= rest - 1) positions.push(31 - Math.clz32(rest & -rest));
  return positions;
}
