/** Defines the measured unit costs, and reads the file in which they were saved. */
import { z } from 'zod';

const figure = z.number().nonnegative();
const systemCosts = z.object({
  /** The CPU time of all servers for a GET. */
  getUs: figure,
  setUs: figure,
  /** The traffic between servers for a SET, with TCP and IP headers. */
  setBytes: figure,
  /** The memory of all servers, by their own accounting. */
  bytesPerKey: figure,
});
const sizeCosts = z.object({ size: z.number().positive(), dcache: systemCosts, valkey: systemCosts });
const unitCosts = z.object({ machine: z.string().optional(), results: z.array(sizeCosts) });

export type SystemCosts = z.infer<typeof systemCosts>;
/** The costs for values of `size` bytes, whose keys have KEY_BYTES. */
export type SizeCosts = z.infer<typeof sizeCosts>;
/** The results are in ascending order of size. */
export type UnitCosts = z.infer<typeof unitCosts>;

const EXPECTED = 'expected a file that --save has written';

/** Throws an error that says what is wrong with the text. */
export function parseUnitCosts(text: string): UnitCosts {
  const parsed = unitCosts.safeParse(parseJson(text));
  if (!parsed.success) {
    const [issue] = parsed.error.issues;
    throw new Error(`${issue?.path.join('.') || 'the content'} is missing or invalid; ${EXPECTED}`);
  }
  const results = parsed.data.results.toSorted((a, b) => a.size - b.size);
  if (results.length < 2 || new Set(results.map(({ size }) => size)).size < results.length)
    throw new Error('pricing needs at least two sizes, each measured once');
  return { ...parsed.data, results };
}

function parseJson(text: string): unknown {
  try {
    // Trimming also removes a byte order mark.
    return JSON.parse(text.trim());
  } catch (cause) {
    throw new Error(`it is not JSON; ${EXPECTED}`, { cause });
  }
}
