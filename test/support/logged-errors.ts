/** Finds the internal errors that real nodes have contained, in their JSON logs. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

/** The second is a sender's echo of an error that its peer has logged. */
const EXPECTED = /^(PlantedBug|UnreadableMessage)\b/;

interface LogLine {
  readonly node?: string;
  readonly scope?: string;
  readonly error?: string;
  readonly stack?: string;
}

/** Describes each contained error that no test has planted. An error that ends its node is noticed anyway. */
export function unplantedErrorsIn(log: string): readonly string[] {
  return log
    .split('\n')
    .filter((line) => line.includes('"component":"containment"') && line.endsWith('}'))
    .map(parseLine)
    .filter(({ scope, stack = '' }) => scope !== undefined && scope !== 'node' && !EXPECTED.test(stack))
    .map(({ node, scope, error, stack }) => `${node} has contained an error of scope ${scope}: ${stack ?? error}`);
}

/** Works like `unplantedErrorsIn`, for all logs in a directory. */
export function unplantedErrorsInLogs(folder: string): readonly string[] {
  return readdirSync(folder)
    .filter((name) => name.endsWith('.log'))
    .flatMap((name) => unplantedErrorsIn(readFileSync(join(folder, name), 'utf8')));
}

/** A killed process may leave part of a line, to which its successor appends. */
function parseLine(line: string): LogLine {
  return JSON.parse(line.slice(Math.max(0, line.lastIndexOf('{"level"')))) as LogLine;
}
