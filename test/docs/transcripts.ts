/** Compares the output that a page shows with that of another run. */

/** Masks what differs between runs: IDs, sizes, times, the leader, and the numbers of keys in a status table. */
function masked(text: string): string[] {
  return text
    .split('\n')
    .map((line) =>
      line
        .trim()
        .replaceAll(/\s+/g, ' ')
        .replace(/cluster [\da-f]{8}/, 'cluster ID')
        .replace(/\d{4}-\d\d-\d\d[T ][\d:.]+/, 'DATE')
        .replaceAll(/\b[\d.]+ (?:B|KiB|MiB)\b/g, 'SIZE')
        .replaceAll(/\b(?:\d+ min )?[\d.]+ (?:ms|s|min)\b/g, 'TIME')
        .replace(/^(n\d) \d+ (\S+) (?:leader|follower) (TIME \d+ of \d+) \d+/, '$1 PID $2 ROLE $3 KEYS')
        .replace(/^(total[ -]+)\d+/, '$1KEYS'),
    )
    .filter((line) => line !== '');
}

/** A line `...` in `shown` stands for any number of lines. */
export function matchesTranscript(shown: string, printed: string): boolean {
  const pattern = masked(shown).map((line) => (line === '...' ? '(?:.*\n)*' : `${line.replaceAll(/\W/g, '\\$&')}\n`));
  return new RegExp(`^${pattern.join('')}$`).test([...masked(printed), ''].join('\n'));
}

/** Returns the process IDs in a status table, in the order of its rows. */
export function pidsIn(table: string): string[] {
  return table.match(/(?<=^ ?n\d +)\d+/gm) ?? [];
}
