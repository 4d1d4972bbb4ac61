/** Reduces replies to what Redis specifies: errors to their code, unordered collections to sorted ones, and idle times to nothing. */
import { effectiveCommand, type Words } from './workload.js';

/** A scalar is its type sign followed by its text. An aggregate keeps its sign, so that the RESP3 types are compared too. */
export type Parsed = string | { readonly sign: string; readonly items: readonly Parsed[] };

/** Commands whose replies have no order, with the number of items that belong together. */
const UNORDERED: ReadonlyMap<string, number> = new Map([
  ...['KEYS', 'HKEYS', 'HVALS', 'SMEMBERS', 'SUNION', 'SINTER', 'SDIFF'].map((name) => [name, 1] as const),
  ['HGETALL', 2],
]);
const IDLE_TIME_COLUMN = 2;

export function parse(reply: string): Parsed {
  let at = 0;
  const next = (): Parsed => {
    const end = reply.indexOf('\r\n', at);
    const line = reply.slice(at, end);
    const [sign, count] = [line.charAt(0), Number(line.slice(1))];
    at = end + 2;
    if (sign === '-') return line.split(' ', 1).join('');
    if (!'$*~%'.includes(sign) || count < 0) return line;
    if (sign !== '$') return { sign, items: Array.from({ length: sign === '%' ? 2 * count : count }, next) };
    at += count + 2;
    return `$${reply.slice(end + 2, at - 2)}`;
  };
  return next();
}

export function normalize(words: Words, reply: Parsed): Parsed {
  if (typeof reply === 'string') return reply;
  const command = effectiveCommand(words);
  const { sign, items } = reply;
  if (command[0] === 'XPENDING' && command.length > 3) {
    const withoutIdleTime = (row: Parsed): Parsed =>
      typeof row === 'string' ? row : { sign: row.sign, items: row.items.toSpliced(IDLE_TIME_COLUMN, 1) };
    return { sign, items: items.map(withoutIdleTime) };
  }
  const width = UNORDERED.get(command[0] ?? '');
  if (width === undefined) return reply;
  const rows = Array.from({ length: items.length / width }, (_, i) => items.slice(i * width, (i + 1) * width));
  return { sign, items: rows.map((row) => JSON.stringify(row)).sort() };
}

function describe(words: Words, reply: Parsed): string {
  const command = words.map((word) => word.slice(0, 40)).join(' ');
  return `${JSON.stringify(command)} => ${JSON.stringify(normalize(words, reply))}`;
}

/** One line for each command of a pipeline and for each result of EXEC. A transaction lies within one pipeline. */
export function comparableReplies(pipeline: readonly Words[], replies: readonly string[]): readonly string[] {
  let transactionStart = 0;
  return pipeline.flatMap((words, i) => {
    const reply = parse(replies[i] ?? '');
    if (words[0] === 'MULTI') transactionStart = i + 1;
    if (words[0] !== 'EXEC' || typeof reply === 'string') return describe(words, reply);
    return reply.items.map((item, index) => `EXEC ${describe(pipeline[transactionStart + index] ?? [], item)}`);
  });
}
