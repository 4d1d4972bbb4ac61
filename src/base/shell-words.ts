/** Quotes a word of a command so that it can be pasted into a shell. The function is pure. */

export function quoted(word: string): string {
  return /^[\w./:=,@%+-][\w./:=,@%+~-]*$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`;
}
