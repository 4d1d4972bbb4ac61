/** Names the eviction policies. */

export const POLICIES = ['noeviction', 'lru', 'ttl', 'volatile-lru'] as const;
export type EvictionPolicy = (typeof POLICIES)[number];

export const REDIS_POLICY_NAMES: Readonly<Record<EvictionPolicy, string>> = {
  noeviction: 'noeviction',
  lru: 'allkeys-lru',
  ttl: 'volatile-ttl',
  'volatile-lru': 'volatile-lru',
};

/** Finds a policy by its own name or by that of Redis. */
export function policyNamed(name: string): EvictionPolicy | undefined {
  return POLICIES.find((policy) => policy === name || REDIS_POLICY_NAMES[policy] === name);
}

/** Returns the end of an error message for a policy that only Redis has, and otherwise an empty string. */
export function nearestPolicyHint(name: string): string {
  const [, scope] = /^(allkeys|volatile)-(?:lfu|lrm|random)$/.exec(name) ?? [];
  return scope === undefined ? '' : `; the nearest to ${name} is ${scope}-lru`;
}

export function tracksReads(policy: EvictionPolicy): boolean {
  return policy === 'lru' || policy === 'volatile-lru';
}
