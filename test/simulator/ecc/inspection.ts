/** Marks the calls that a checker makes into a node, so that they trigger no planted exception (planted-bugs.ts). */

let depth = 0;

export function isInspecting(): boolean {
  return depth > 0;
}

export function inspect<Result>(work: () => Result): Result {
  depth++;
  try {
    return work();
  } finally {
    depth--;
  }
}
