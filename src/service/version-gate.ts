/**
 * This module holds back the requests that some node of the cluster does not support yet. Such a request waits briefly
 * for the cluster version to rise, and is then refused.
 */
import { DcacheError } from '../base/errors.js';
import type { Feature, Features } from '../base/features.js';
import { releaseOnAllNodes } from '../core/cluster/cluster-version.js';
import type { Caller } from '../protocol/replies.js';
import type { KvRequest } from '../protocol/requests.js';

/** How long to wait for the cluster version to rise, which it does soon after the last node has been upgraded. */
const UPGRADE_WAIT_MS = 2_000;
const POLL_MS = 100;

export interface GateRule {
  readonly feature: Feature;
  /** The plural noun for such requests. */
  readonly what: string;
  readonly matches: (request: KvRequest) => boolean;
}

/** A request type or field has a rule until its feature is at or below the minimum cluster version. */
export const GATE_RULES: readonly GateRule[] = [
  {
    feature: 'watchedMisses',
    what: 'watches of missing keys',
    matches: (request) => request.type === 'get' && request.watchesMiss === true,
  },
];

export class VersionGate {
  private readonly features: () => Features;
  private readonly rules: readonly GateRule[];

  constructor(features: () => Features, rules = GATE_RULES) {
    this.features = features;
    this.rules = rules;
  }

  /** Returns the rule whose feature the request needs and the cluster lacks. */
  unmetRule(request: KvRequest): GateRule | undefined {
    for (const rule of this.rules) if (rule.matches(request) && !this.features()[rule.feature]) return rule;
    return undefined;
  }

  /** Calls `again` once the cluster has the rule's feature, or fails the caller after a short timeout. */
  hold({ feature, what }: GateRule, caller: Pick<Caller, 'onFailure' | 'onDetour'>, again: () => void): void {
    const startedAtMs = performance.now();
    const check = (): void => {
      if (this.features()[feature]) return again();
      if (performance.now() - startedAtMs < UPGRADE_WAIT_MS) return void setTimeout(check, POLL_MS);
      const message = `${what} need ${releaseOnAllNodes(feature)}: dcache cluster status lists the older nodes`;
      caller.onFailure(new DcacheError('INVALID_ARGUMENT', message));
    };
    caller.onDetour?.();
    check();
  }
}
