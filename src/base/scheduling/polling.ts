const POLL_MS = 2;

/** Resolves once the condition is false. It suits rare waits, for which an event would burden every request. */
export async function whileTrue(condition: () => boolean): Promise<void> {
  while (condition()) await new Promise((resolve) => setTimeout(resolve, POLL_MS));
}
