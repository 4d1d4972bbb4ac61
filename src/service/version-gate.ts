/**
 * This module handles the requests that some node of the cluster does not support yet. Such a request is emulated or
 * simplified if that is possible. Otherwise it waits briefly for the cluster version to rise, and is then refused.
 */
import { asDcacheError, DcacheError } from '../base/errors.js';
import { type Feature, type Features, hasAllFeatures } from '../base/features.js';
import { LIMITS } from '../base/limits.js';
import { releaseOnAllNodes } from '../core/cluster/cluster-version.js';
import { ALL_DATABASES } from '../protocol/databases.js';
import { isExtendedRequest } from '../protocol/extended-requests.js';
import type { Caller } from '../protocol/replies.js';
import { isOversized, requestBytes } from '../protocol/request-sizes.js';
import {
  isBulkSet,
  isCollectionRequest,
  isHashRequest,
  type KvRequest,
  setsFieldExpiry,
  isDocumentRequest,
} from '../protocol/requests.js';
import { isScripted } from '../protocol/programs.js';
import type { AuthContext } from './access.js';
import type { Ask, KvAnswer } from './ask.js';

/** How long to wait for the cluster version to rise. A new cluster reaches the newest version sooner than this. */
const UPGRADE_WAIT_MS = 2_000;
const POLL_MS = 100;

export const LARGE_ELEMENTS_UNSUPPORTED = `elements above 1 MiB need ${releaseOnAllNodes('largeElements')}`;

export interface VersionGateDeps {
  readonly features: () => Features;
  /** Returns whether the request is invalid or not authorized, in which case the caller has been sent the error. */
  readonly rejectIfInvalid: (authContext: AuthContext, request: KvRequest, caller: Caller<KvAnswer>) => boolean;
  /** Executes a request as equivalent requests of the first release (legacy/old-request-emulation.ts). */
  readonly emulate: (ask: Ask, request: KvRequest) => Promise<KvAnswer>;
}

export class VersionGate {
  /** Whether the cluster has every feature. Versions only rise, so callers skip `isTooNew` once it is true. */
  isOpen = false;
  private readonly deps: VersionGateDeps;

  constructor(deps: VersionGateDeps) {
    this.deps = deps;
  }

  /** Returns whether the request must go through `divert`, and updates `isOpen`. */
  isTooNew(request: KvRequest): boolean {
    const features = this.deps.features();
    this.isOpen = hasAllFeatures(features);
    if (simplified(request, features) !== undefined) return true;
    if (!features.longStrings && needsLongString(request)) return true;
    if (!features.largeElements && isOversized(request)) return true;
    return (
      missingFeature(request, features) !== undefined || (!features.extendedRequests && isExtendedRequest(request))
    );
  }

  /**
   * Handles a request for which `isTooNew` holds.
   * @param again Resubmits the request.
   * @param ask Executes each of the equivalent requests of the first release.
   */
  divert(
    authContext: AuthContext,
    request: KvRequest,
    caller: Caller<KvAnswer>,
    again: (known: KvRequest) => void,
    ask: Ask,
  ): void {
    const known = simplified(request, this.deps.features());
    if (known !== undefined) return again(known);
    const missing = missingFeature(request, this.deps.features());
    if (missing === undefined && needsLongString(request)) {
      const needed = releaseOnAllNodes('longStrings');
      return caller.onFailure(
        new DcacheError('VALUE_TOO_LARGE', `a string of more than ${LIMITS.maxValueBytes} bytes needs ${needed}`),
      );
    }
    if (missing === undefined && isOversized(request)) {
      const message = `the request has ${requestBytes(request)} bytes, at most ${LIMITS.maxTransactionBytes} are allowed`;
      return caller.onFailure(
        new DcacheError('VALUE_TOO_LARGE', `${message}, and ${LARGE_ELEMENTS_UNSUPPORTED}; nothing was changed`),
      );
    }
    if (missing === undefined) return this.emulate(authContext, request, caller, ask);
    this.onceEnabled(missing, (isEnabled) => {
      if (isEnabled) return again(request);
      caller.onFailure(
        missingFeatureError(
          missing,
          isScripted(request) ? 'scripts' : missing === 'valkey9Commands' ? 'field TTLs' : undefined,
        ),
      );
    });
  }

  /** Calls `then` once the cluster has the feature, or after a short timeout. */
  onceEnabled(feature: Feature, then: (isEnabled: boolean) => void): void {
    const startedAtMs = performance.now();
    const check = (): void => {
      const isEnabled = this.deps.features()[feature];
      if (isEnabled || performance.now() - startedAtMs >= UPGRADE_WAIT_MS) then(isEnabled);
      else setTimeout(check, POLL_MS);
    };
    check();
  }

  private emulate(authContext: AuthContext, request: KvRequest, caller: Caller<KvAnswer>, ask: Ask): void {
    if (this.deps.rejectIfInvalid(authContext, request, caller)) return;
    this.deps.emulate(ask, request).then(
      (answer) => caller.onReply(answer),
      (error: unknown) => caller.onFailure(asDcacheError(error)),
    );
  }
}

const NOUNS: Partial<Record<Feature, string>> = { json: 'JSON documents', bulkSets: 'bulk sets' };

/** @param what The plural noun for what was asked. */
export function missingFeatureError(feature: Feature, what: string = NOUNS[feature] ?? feature): DcacheError {
  const needed = `${what} need ${releaseOnAllNodes(feature)}`;
  return new DcacheError('INVALID_ARGUMENT', `${needed}: dcache cluster status lists the older nodes`);
}

/** Returns the refusal of a Redis command that needs a feature. */
export function missingCommandError(feature: Feature, name: string): DcacheError {
  return missingFeatureError(feature, feature === 'valkey9Commands' ? `${name.toUpperCase()} commands` : undefined);
}

/** Returns whether a script or transaction must refuse a command with this feature, because older nodes lack its name. */
export function isUnknownCommand(needs: Feature | undefined, features: Features): needs is 'valkey9Commands' | 'json' {
  return (needs === 'valkey9Commands' || needs === 'json') && !features[needs];
}

/** Returns the feature that the request needs and the cluster lacks, among those that cannot be emulated. */
function missingFeature(request: KvRequest, features: Features): Feature | undefined {
  if (!features.bulkSets && isBulkSet(request)) return 'bulkSets';
  if (!features.json && isDocumentRequest(request)) return 'json';
  if (!features.valkey9Commands && setsFieldExpiry(request)) return 'valkey9Commands';
  if (!features.expiringCounts && request.type === 'count' && request.onlyExpiring) return 'expiringCounts';
  if (!features.collections && (isCollectionRequest(request) || samplesFields(request))) return 'collections';
  if (!features.databases && request.type === 'flush' && request.database !== undefined) return 'databases';
  if (!features.hashes && isHashRequest(request)) return 'hashes';
  return !features.scripts && isScripted(request) ? 'scripts' : undefined;
}

/** Returns the request without a field that the cluster lacks and that it can do without, or undefined if it has none. */
function simplified(request: KvRequest, features: Features): KvRequest | undefined {
  if (!features.keyUse && reportsUse(request)) return withoutUse(request);
  if (!features.hashes && request.type === 'scan' && request.withHashes === true) {
    const { withHashes: _none, ...known } = request;
    return known;
  }
  if (!features.boundedScans && request.type === 'scan' && request.maxVisits !== undefined) {
    const { maxVisits: _unbounded, ...known } = request;
    return known;
  }
  if (!features.sharedReplies && request.type === 'transaction' && request.sharesReply === true) {
    const { sharesReply: _each, ...known } = request;
    return known;
  }
  if (!features.databases && request.type === 'flush') {
    const { database, ...known } = request;
    if (database === 0 || database === ALL_DATABASES) return known;
  }
  return undefined;
}

function samplesFields(request: KvRequest): boolean {
  if (request.type === 'transaction') return request.requests.some(samplesFields);
  return request.type === 'get' && request.hash?.type === 'some';
}

function reportsUse(request: KvRequest): boolean {
  if (request.type === 'transaction') return request.requests.some(reportsUse);
  return request.type === 'inspect' && request.isUse === true;
}

function withoutUse<Request extends KvRequest>(request: Request): Request {
  if (request.type === 'transaction') return { ...request, requests: request.requests.map(withoutUse) };
  return request.type === 'inspect' ? { ...request, isUse: undefined } : request;
}

function needsLongString(request: KvRequest): boolean {
  if (request.type === 'transaction') return request.requests.some(needsLongString);
  return request.type === 'overwrite' && request.offset + request.value.length > LIMITS.maxValueBytes;
}
