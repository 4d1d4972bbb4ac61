/** Lists plain bugs of single paths through a primary, which ecc/invariants/path-checker.ts must find. */

/** @type {readonly import('./mutations.mjs').Mutation[]} */
export const PATH_MUTATIONS = [
  {
    name: 'fast-get-returns-expired-value',
    breaks: 'I2: a read finds no value that has expired',
    file: 'src/actors/ecc/partition/fast-path.ts',
    find: 'if (expiresAtMs > 0 && expiresAtMs <= store.clockAt(this.deps.clock.timeMs())) return undefined;',
    put: '',
  },
  {
    name: 'fast-set-drops-kept-ttl',
    breaks: 'SET with KEEPTTL keeps the TTL',
    file: 'src/actors/ecc/partition/fast-path.ts',
    find: 'const keptExpiry = keepsTtl && store.entry.location !== 0 ? store.entry.expiresAtMs : 0;',
    put: 'const keptExpiry = 0;',
  },
  {
    name: 'large-append-ignores-concurrent-write',
    breaks: 'a partial update that takes several steps is atomic',
    file: 'src/actors/ecc/partition/large-writes.ts',
    find: "const condition = { type: 'version', version } as const;",
    put: "const condition = { type: 'always' } as const;",
  },
];
