/** Defines the clusters of directed scenarios, which have no random faults and no random clients. */
import { NO_LIMIT } from '../../../src/core/store/reclaim/memory-limiter.js';
import { MAX_SEGMENTS, SegmentLayout } from '../../../src/core/store/segments/layout.js';
import { Draw } from '../scenario/draw.js';
import type { EccParameters, JournalParameters } from '../scenario/ecc-parameters.js';
import type { Parameters } from '../scenario/parameters.js';
import { drawWorkload } from '../scenario/workload-parameters.js';

const KIB = 1024;
/** A scenario can stall a data link for this long before a member is removed. */
const LINK_TIMEOUT_MS = 20_000;

export const FAULT_FREE_RAFT: Parameters = {
  mode: 'raft',
  salt: 0,
  nodes: 3,
  store: 'segments',
  compresses: false,
  memoryRules: [NO_LIMIT],
  timings: { tickMs: 50, electionTicks: 8, heartbeatTicks: 2, hangMs: 2_500 },
  flow: {
    maxAppendBytes: 1e6,
    maxInflightAppends: 256,
    maxInflightBytes: 16e6,
    maxUncommittedBytes: 1e8,
    maxCommittedBytesPerReady: 4e6,
  },
  snapshots: { minLogBytes: 1e6, keptEntries: 0 },
  safetyMs: 60_000,
  network: {
    minDelayMs: 0.2,
    maxDelayMs: 0.2,
    ordered: true,
    lossPerMille: 0,
    duplicatePerMille: 0,
    stragglePerMille: 0,
    straggleMs: 0,
    callLossPerMille: 0,
    maxDetectionMs: 2,
  },
  addresses: { movingPercent: 0, neighbour: 'none' },
  disk: { minWriteMs: 0.5, maxWriteMs: 0.5, maxFileStepMs: 0.2 },
  workload: {
    ...drawWorkload(new Draw(1)),
    names: ['manual failovers'],
    clients: 0,
    stagingHost: undefined,
    mixesLifetimes: false,
  },
  faults: {
    minIntervalMs: 0,
    maxIntervalMs: 0,
    maxDurationMs: 0,
    leaderPercent: 0,
    kinds: [],
    driftPercent: 0,
    maxClockJumpMs: 0,
  },
  schedule: [],
  maxHopMs: 0.02,
  ecc: undefined,
};

export const ECC: EccParameters = {
  code: { k: 3, m: 2 },
  timings: {
    heartbeatMs: 100,
    leaseMs: 400,
    driftPercent: 10,
    heartbeatTimeoutMs: 450,
    linkTimeoutMs: LINK_TIMEOUT_MS,
    minElectionTimeoutMs: 400,
  },
  layout: new SegmentLayout([
    { count: 400, bytes: 4 * KIB },
    { count: MAX_SEGMENTS, bytes: 16 * KIB },
  ]),
  maxKeyBytes: KIB,
  dataLinks: {
    minDelayMs: 0.2,
    maxDelayMs: 0.2,
    minBreakMs: LINK_TIMEOUT_MS,
    maxBreakMs: LINK_TIMEOUT_MS,
    socketBytes: 100_000,
  },
  maxRebuildMs: 1,
  recoveryRate: Infinity,
  loss: undefined,
  replaceAfterMs: 0,
  positionLoads: { times: 1, cpus: 0 },
  zones: 1,
  groupsPerNode: 1,
  clocksPause: false,
};

export function faultFreeEcc(changes: Partial<EccParameters> = {}): Parameters {
  return { ...FAULT_FREE_RAFT, mode: 'ecc', nodes: 5, ecc: { ...ECC, ...changes } };
}

export function withJournals(persist: 'always' | 'everysec', changes: Partial<JournalParameters> = {}): Parameters {
  const settings = [{ atMs: 0, persist }];
  return faultFreeEcc({
    journals: { settings, enabledAfterStop: false, flushIntervalMs: 100, maxFlushMs: 3, fileBytes: 40_000, ...changes },
  });
}
