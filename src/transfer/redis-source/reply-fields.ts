/** Returns a value of a reply in which names and values alternate. */
export function fieldIn(reply: unknown, name: string): unknown {
  if (!Array.isArray(reply)) return undefined;
  const at = reply.findIndex((item, i) => i % 2 === 0 && String(item) === name);
  return at < 0 ? undefined : reply[at + 1];
}
