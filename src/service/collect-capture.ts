/**
 * The collector of a capture (docs/internals/backup.md, I47). It leads all primaries through the steps of
 * actors/snapshots/capture.ts, and copies their segments into a spool. After any failure it discards all cuts and starts again.
 */
import { assert } from '../base/assert.js';
import { backoffDelayMs } from '../base/backoff.js';
import { ByteReader } from '../base/byte-reader.js';
import { ByteWriter } from '../base/byte-writer.js';
import { asDcacheError, DcacheError, type ErrorCode } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';
import { readRegistry, type Registry } from '../core/cluster/membership/registry.js';
import type { NumberedDictionary } from '../core/compression/value-compressor.js';
import { decodeSegments } from '../core/store/snapshot/cut-segments.js';
import {
  encodeDirectoryEntry,
  type PartitionCut,
  type SpooledCut,
  surveySegment,
} from '../core/store/snapshot/spooled-partition.js';
import {
  type CaptureReply,
  type CaptureRequest,
  type CaptureStep,
  interrupted,
  type NodeCut,
} from './capture-messages.js';

/** Temporary storage for segments. */
export interface Spool {
  /** Discards the contents, and checks that there is space for `bytes`. */
  reset(bytes: number): Promise<void>;
  /** Resolves with the position of the bytes. Calls may overlap. */
  append(bytes: Uint8Array): Promise<number>;
  readSync(target: Uint8Array, at: number): void;
  close(): Promise<void>;
}

export interface CaptureLink {
  send(request: CaptureRequest): Promise<CaptureReply>;
  close(): void;
}

export interface CapturePlan {
  readonly clusterId: string;
  readonly partitionCount: number;
  /** The addresses of the primaries. */
  readonly addresses: readonly string[];
  /** The groups with a data loss that no operator has acknowledged. */
  readonly groupsWithLoss: readonly number[];
}

export interface CollectorDeps {
  readonly spool: Spool;
  /** See `CaptureRequest`. */
  readonly awaitsDisks?: boolean | undefined;
  /** Resolves when every partition has a primary. A rejection is final. */
  plan(): Promise<CapturePlan>;
  connect(address: string): CaptureLink;
  sleep(ms: number): Promise<void>;
  /** Returns a number from 0 up to but excluding 1. */
  random(): number;
  /** It may throw CANCELLED. */
  onProgress(bytes: number, total: number): void;
}

export interface Collected {
  readonly plan: CapturePlan;
  readonly moment: 'cluster' | 'partition';
  readonly keyCount: number;
  readonly partitions: readonly SpooledCut[];
  readonly dictionaries: readonly NumberedDictionary[];
  readonly registry: Registry;
}

/** The allowed pause doubles with each attempt. With the longest one, a moment for each partition is accepted. */
const ALLOWED_PAUSES = { initialDelayMs: LIMITS.maxCapturePauseMs / 4, maxDelayMs: LIMITS.maxCapturePauseMs };
const MAX_ATTEMPTS = 6;
const BACKOFF_MS = 250;
/** A collector waits about ten minutes for others. */
const MAX_WAITS = 1_200;
const FATAL_CODES: readonly ErrorCode[] = [
  'NOT_AUTHENTICATED',
  'NOT_ALLOWED',
  'INVALID_ARGUMENT',
  'DISK_FULL',
  'DATA_LOSS',
  'CANCELLED',
  'INTERNAL',
];

export async function collectCapture(deps: CollectorDeps): Promise<Collected> {
  for (let [failures, waits] = [0, 0]; ;) {
    const pauseMs = backoffDelayMs(ALLOWED_PAUSES, failures);
    const attempt = new Attempt(deps, await deps.plan(), pauseMs);
    try {
      return await attempt.run();
    } catch (error) {
      const { code, message, outcome } = asDcacheError(error);
      if (FATAL_CODES.includes(code)) throw error;
      const isBusy = code === 'OVERLOADED' && !attempt.isOpen;
      if (isBusy ? ++waits === MAX_WAITS : ++failures === MAX_ATTEMPTS) {
        const detail = `the backup failed after ${failures + waits} attempts: ${message}`;
        throw new DcacheError(outcome === 'unknown' ? 'UNREACHABLE' : code, detail, { cause: error });
      }
    } finally {
      await attempt.release();
    }
    await deps.sleep(BACKOFF_MS * (1 + failures + 2 * deps.random()));
  }
}

type GrowingCut = PartitionCut & { readonly directory: ByteWriter };

class Attempt {
  /** Whether all nodes have accepted the capture. */
  isOpen = false;
  private readonly deps: CollectorDeps;
  private readonly plan: CapturePlan;
  private readonly id: string;
  private readonly pauseMs: number;
  private readonly links: readonly CaptureLink[];
  private pulls: readonly Promise<void>[] = [];
  private isReleased = false;
  private keyCount = 0;
  private doneBytes = 0;

  constructor(deps: CollectorDeps, plan: CapturePlan, pauseMs: number) {
    this.deps = deps;
    this.plan = plan;
    this.pauseMs = pauseMs;
    this.id = deps.random().toString(36);
    this.links = plan.addresses.toSorted().map((address) => deps.connect(address));
  }

  async run(): Promise<Collected> {
    const { plan, links } = this;
    // All collectors ask in the same order, so one of them gets all nodes.
    for (const link of links) await this.send(link, 'open');
    this.isOpen = true;
    const cuts = await this.cut();
    const moment = cuts.every(({ wasStill }) => wasStill) ? 'cluster' : 'partition';
    if (moment === 'partition' && this.pauseMs < LIMITS.maxCapturePauseMs)
      throw interrupted('a partition changed before all others were cut');
    const partitions = cuts
      .flatMap((cut) => cut.partitions.map((each): GrowingCut => ({ ...each, directory: new ByteWriter() })))
      .sort((a, b) => a.partition - b.partition);
    const numbering = cuts[0]?.numbering;
    if (cuts.some((cut) => cut.numbering?.version !== numbering?.version))
      throw interrupted('a reshape has moved hash slots');
    const count = numbering?.partitions ?? plan.partitionCount;
    if (partitions.length !== count || partitions.some(({ partition }, i) => partition !== i))
      throw interrupted('a partition has moved to another node');

    const totalBytes = partitions.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
    await this.deps.spool.reset(totalBytes);
    this.pulls = links.map((link) => this.pull(link, partitions, totalBytes));
    await Promise.all(this.pulls);
    assert(this.doneBytes === totalBytes, 'every segment of a cut has arrived');
    const registry = cuts
      .map((cut) => readRegistry(new ByteReader(cut.registry)))
      .reduce((a, b) => (a.revision > b.revision ? a : b));
    const dictionaries = cuts.flatMap((cut) => cut.dictionaries);
    const spooled = partitions.map((cut) => ({ ...cut, directory: cut.directory.finish() }));
    return { plan, moment, keyCount: this.keyCount, partitions: spooled, dictionaries, registry };
  }

  /** A node that misses the message releases the capture by its timer. */
  async release(): Promise<void> {
    this.isReleased = true;
    await Promise.allSettled([...this.pulls, ...this.links.map((link) => this.send(link, 'release'))]);
    for (const link of this.links) link.close();
  }

  private async cut(): Promise<readonly NodeCut[]> {
    await this.sendAll('gate');
    await this.sendAll('settle');
    await this.sendAll('cut');
    return (await this.sendAll('resume')).flatMap(({ cut }) => cut ?? []);
  }

  private async pull(link: CaptureLink, partitions: readonly GrowingCut[], totalBytes: number): Promise<void> {
    while (!this.isReleased) {
      const batch = (await this.send(link, 'read')).segments;
      if (batch.length === 0) return;
      const at = (await this.deps.spool.append(batch)) - batch.byteOffset;
      for (const segment of decodeSegments(batch)) {
        const { partition, number, live, bytes } = segment;
        const cut = partitions[partition];
        assert(cut !== undefined, 'a segment belongs to a cut');
        const { keys, hasNumbered } = surveySegment(cut, segment);
        const recordsAt = at + bytes.byteOffset;
        encodeDirectoryEntry(cut.directory, number, {
          liveAt: at + live.byteOffset,
          recordsAt,
          end: recordsAt + bytes.length,
          hasKeys: keys > 0,
          hasNumbered,
        });
        this.keyCount += keys;
        this.doneBytes += bytes.length;
      }
      this.deps.onProgress(this.doneBytes, totalBytes);
    }
  }

  private sendAll(step: CaptureStep): Promise<CaptureReply[]> {
    return Promise.all(this.links.map((link) => this.send(link, step)));
  }

  private send(link: CaptureLink, step: CaptureStep): Promise<CaptureReply> {
    const { awaitsDisks = false } = this.deps;
    return link.send({ id: this.id, step, pauseMs: this.pauseMs, readsZstandard: true, awaitsDisks });
  }
}
