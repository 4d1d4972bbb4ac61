/** Names the eviction policies. */

export const POLICIES = ['noeviction', 'lru', 'ttl', 'volatile-lru'] as const;
export type EvictionPolicy = (typeof POLICIES)[number];

export const REDIS_POLICY_NAMES: Readonly<Record<EvictionPolicy, string>> = {
  noeviction: 'noeviction',
  lru: 'allkeys-lru',
  ttl: 'volatile-ttl',
  'volatile-lru': 'volatile-lru',
};

/** The policy that serves each of Redis's names. The order of `lru` weighs frequency too, and beats a random one. */
export const REDIS_POLICIES: ReadonlyMap<string, EvictionPolicy> = new Map([
  ...POLICIES.map((policy) => [REDIS_POLICY_NAMES[policy], policy] as const),
  ['allkeys-lfu', 'lru'],
  ['volatile-lfu', 'volatile-lru'],
  ['allkeys-random', 'lru'],
  ['volatile-random', 'volatile-lru'],
]);

/** All accepted names. */
export const POLICY_NAMES: readonly string[] = [...new Set([...POLICIES, ...REDIS_POLICIES.keys()])];

/** Finds a policy by its own name or by one of Redis. */
export function policyNamed(name: string): EvictionPolicy | undefined {
  return REDIS_POLICIES.get(redisNameOf(name));
}

/** Returns an accepted name as CONFIG GET reports it. */
export function redisNameOf(name: string): string {
  return name === 'lru' || name === 'ttl' ? REDIS_POLICY_NAMES[name] : name;
}

/** Returns the end of an error message for a policy that only Redis has, and otherwise an empty string. */
export function nearestPolicyHint(name: string): string {
  const [, scope] = /^(allkeys|volatile)-lrm$/.exec(name) ?? [];
  return scope === undefined ? '' : `; the nearest to ${name} is ${scope}-lru`;
}

export function tracksReads(policy: EvictionPolicy): boolean {
  return policy === 'lru' || policy === 'volatile-lru';
}
