/**
 * Runs a command that cannot execute where its keys are, because they are in different hash slots at the Redis
 * Cluster port. The handler runs on this node. What it asks for and is not here yet counts as missing, and is fetched
 * before the handler runs again, until a run lacks nothing. The command is therefore not atomic, but each collection is
 * read at a single point in time.
 *
 * If a key has changed by the time a result is to be stored, the command starts again. A destination that was read must
 * be unchanged in every attempt, and the write is conditional on its version, so no write to it is erased. Other sources
 * cause only one retry, because their writes are not erased, and a busy one would otherwise rule the command out.
 */
import { assert } from '../../base/assert.js';
import { bytesEqual, EMPTY_BYTES, toLatin1 } from '../../base/bytes.js';
import { asDcacheError, DcacheError } from '../../base/errors.js';
import { LargeMap } from '../../base/large-map.js';
import { LIMITS } from '../../base/limits.js';
import { mapPaced } from '../../base/paced.js';
import { inSlices, yieldIfDue } from '../../base/scheduling/slices.js';
import type { Collection } from '../../protocol/collection.js';
import {
  SCAN_END,
  ALWAYS,
  type Condition,
  type FieldQuery,
  NO_EXPIRY,
  type GetRequest,
  type KeyRequest,
  type SeenKey,
} from '../../protocol/requests.js';
import { eachFieldIn, type Field } from '../../protocol/fields.js';
import {
  type AnswerTo,
  type CollectionFields,
  type Keyspace,
  type OpenCollection,
  placeholderFor,
  type RequestOfType,
} from '../../core/store/keyspace.js';
import { partOf } from '../../core/store/operations/get.js';
import { MemoryFields } from '../../core/types/fields.js';
import type { Ask, KvAnswer } from '../../service/ask.js';
import { countLookup, countLookups, type LookupCounter } from '../../service/reports/activity/lookups.js';
import { readInPages } from '../../service/whole-collections.js';
import { CommandError } from '../definition/command.js';
import { forEachKey } from '../requests/multi-key.js';
import { joined, encodeReplyPaced } from '../resp/large-replies.js';
import type { Protocol, Reply } from '../resp/replies.js';
import { CommandLookups } from '../spec/command-lookups.js';
import type { CommandSpec } from '../spec/command-spec.js';
import { isPaced, remoteContext } from '../spec/handler.js';
import { putCollection } from './put-collection.js';
import { ReadVersions } from './read-versions.js';

/** The number of random buckets fetched at first. It doubles whenever they run out. */
const INITIAL_SAMPLES = 256;

/** Each attempt reads all sources again, and a key that is written steadily defeats any number of them. */
const MAX_ATTEMPTS = 3;

/** The prefix is not TRYAGAIN, which means a failure of the cluster and can close the connection. */
export const BUSY_DESTINATION =
  'ERR the command cannot run in one atomic step, and its destination is a source that keeps changing; ' +
  'nothing was changed. Store the result under another key, or pause the writers';

/** Aborts a run that cannot get further without what it has asked for. */
class NotFetched extends Error {}

/** The new content of the one key that a command replaces. */
interface Replacement {
  readonly key: Uint8Array;
  /** Set if the content is a string. */
  readonly set?: RequestOfType<'set'>;
  of?: Collection;
  fields?: MemoryFields | readonly Field[];
}

/**
 * @param ask Sends requests, once it is this command's turn to run.
 * @param command Its handler must either write nothing, set one string, or delete a key and then fill it.
 * @throws CommandError BUSY_DESTINATION
 */
export async function scatterGather(
  ask: Ask,
  command: CommandSpec,
  args: readonly Buffer[],
  protocol: Protocol,
  counter: LookupCounter,
): Promise<Reply> {
  for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
    const keyspace = new GatheredKeyspace(ask);
    const reply = await runUntilComplete(keyspace, command, args).finally(() => {
      if (attempt === 0 && keyspace.isComplete) counter.onLookups(keyspace.lookups.hits, keyspace.lookups.misses);
    });
    if (await keyspace.tryWrite(attempt === 0)) return inSlices(encodeReplyPaced(reply, protocol));
  }
  throw new CommandError(BUSY_DESTINATION);
}

async function runUntilComplete(
  keyspace: GatheredKeyspace,
  command: CommandSpec,
  args: readonly Buffer[],
): Promise<Reply> {
  const context = remoteContext(keyspace);
  for (;;) {
    try {
      keyspace.lookups = new CommandLookups();
      keyspace.lookups.beginCommand(command, args);
      const result = command.handler!(context, args);
      const reply = isPaced(result) ? await inSlices(result) : result;
      keyspace.lookups.endCommand(true);
      if (keyspace.isComplete) return reply;
    } catch (error) {
      // An error may be due to a placeholder.
      if (keyspace.isComplete) throw error;
    }
    await keyspace.fetch();
  }
}

class GatheredKeyspace implements Keyspace {
  /** The lookups of the current run. */
  lookups = new CommandLookups();
  private readonly send: Ask;
  private readonly versions = new ReadVersions();
  private readonly answers = new LargeMap<KvAnswer | DcacheError>();
  private readonly collections = new Map<string, MemoryFields | DcacheError>();
  /** Random buckets of the one collection that a command samples, and how many of them this run has used. */
  private readonly samples: KvAnswer[] = [];
  private usedSamples = 0;
  private largeStringBytes = 0;
  /** The fetches that the current run needs, by name. */
  private toFetch = new LargeMap<() => Promise<void>>();
  private replacement: Replacement | undefined;

  constructor(send: Ask) {
    this.send = send;
  }

  get isComplete(): boolean {
    return this.toFetch.size === 0;
  }

  ask<Type extends KeyRequest['type']>(request: RequestOfType<Type>): AnswerTo<Type> {
    const isFirst = this.lookups.takeAccess(request.key);
    try {
      // A request is answered in kind.
      const answer = (this.resultFor(request) as AnswerTo<Type> | undefined) ?? placeholderFor(request);
      if (isFirst) countLookups(this.lookups, request, answer);
      return answer;
    } catch (error) {
      if (isFirst && error instanceof DcacheError) countLookups(this.lookups, request, error);
      throw error;
    }
  }

  open<Open extends OpenCollection>(key: Uint8Array, of: Collection, decode: (fields: CollectionFields) => Open): Open {
    const { replacement } = this;
    if (replacement !== undefined && bytesEqual(replacement.key, key)) {
      replacement.of = of;
      return decode((replacement.fields = new MemoryFields(key)));
    }
    const name = `${of} ${toLatin1(key)}`;
    const fields = this.collections.get(name);
    if (this.lookups.takeAccess(key))
      countLookup(this.lookups, fields instanceof DcacheError || fields?.isEmpty === false);
    if (fields instanceof DcacheError) throw fields;
    if (fields === undefined) {
      this.toFetch.set(
        name,
        async () => void this.collections.set(name, await this.fieldsOf(key, of).catch(unlessRejected)),
      );
    }
    return decode(fields ?? new MemoryFields(key));
  }

  /** Fetches what the last run lacked, and prepares the next one. */
  async fetch(): Promise<void> {
    const fetches = await inSlices(mapPaced(this.toFetch, ([, fetch]) => fetch));
    this.toFetch = new LargeMap();
    this.replacement = undefined;
    this.usedSamples = 0;
    await forEachKey(fetches, (fetch) => fetch());
  }

  /** Stores the result, if there is one. Returns false, without any effect, if a checked key has changed. */
  async tryWrite(checksAllSources: boolean): Promise<boolean> {
    if (this.replacement === undefined) return true;
    const { key, of, fields, set } = this.replacement;
    const all = fields instanceof MemoryFields ? await inSlices(fields.all()) : (fields ?? []);
    const sources = await this.versions.tryValidate(this.send, (read) => checksAllSources || bytesEqual(read, key));
    if (sources === undefined) return false;
    const unchanged = sources.filter((source) => bytesEqual(source.key, key));
    if (set !== undefined) {
      const answer = await this.send({ ...set, condition: conditionFor(unchanged[0]) });
      return answer.type === 'set' && answer.applied;
    }
    if (of !== undefined && all.length > 0)
      return (await putCollection(this.send, key, { of, fields: all, lifetime: NO_EXPIRY }, unchanged)) !== undefined;
    const deletion = { type: 'delete', key, condition: ALWAYS } as const;
    const answer = await this.send(
      unchanged.length === 0 ? deletion : { type: 'transaction', key, unchanged, requests: [deletion] },
    );
    return answer.type !== 'transaction' || answer.replies !== null;
  }

  /** Returns undefined for a write, and for a read that has not been fetched. */
  private resultFor(request: KeyRequest): KvAnswer | undefined {
    if (request.type === 'delete') this.replacement = { key: request.key };
    else if (request.type === 'get' && request.hash?.type === 'some') return this.nextSample(request, request.hash);
    else if (request.type === 'set') this.replacement = { key: request.key, set: request };
    else if (request.type === 'get') return this.get(request);
    else if (request.type === 'inspect') return this.inspect(request);
    else {
      const { replacement } = this;
      const change = request.type === 'change-hash' ? request.change : undefined;
      assert(change?.type === 'set' && replacement !== undefined, 'a stored result replaces its destination');
      replacement.of = change.of ?? 'hash';
      replacement.fields = change.fields;
    }
    return undefined;
  }

  /** All ranges of a string come from one copy, so that they are consistent. */
  private get(request: GetRequest): KvAnswer | undefined {
    const { key, range, hash, as } = request;
    const fullValue = this.read(hash === undefined ? { type: 'get', key, as, pin: true } : request);
    if (range === undefined || fullValue?.type !== 'get' || fullValue.value === null) return fullValue;
    return { ...fullValue, value: fullValue.value.subarray(...partOf(fullValue.value.length, range)) };
  }

  /** Once a string has been fetched, its length is that of the copy. */
  private inspect(request: RequestOfType<'inspect'>): KvAnswer | undefined {
    const answer = this.read(request);
    const copy = this.answers.get(nameOf({ type: 'get', key: request.key }));
    if (answer?.type !== 'inspect' || copy instanceof DcacheError || copy?.type !== 'get') return answer;
    return { ...answer, found: copy.value !== null, valueBytes: copy.value?.length ?? 0 };
  }

  private async sendRead(request: RequestOfType<'get' | 'inspect'>): Promise<KvAnswer> {
    const answer = await this.send(request);
    assert(answer.type === request.type || answer.type === 'pinned', 'a reply has the type of its request');
    this.versions.onRead(request.key, answer.version);
    return answer;
  }

  private async fetchResult(request: RequestOfType<'get' | 'inspect'>): Promise<KvAnswer> {
    const answer = await this.sendRead(request);
    if (answer.type !== 'pinned' || request.type !== 'get' || request.hash !== undefined) return answer;
    const value = await inSlices(joined(answer.value));
    this.largeStringBytes += value.length;
    const max = LIMITS.maxRedisValuesReplyBytes;
    if (this.largeStringBytes > max)
      throw new CommandError(`ERR the strings exceed ${max} bytes; use fewer keys at a time`);
    return { type: 'get', value, version: answer.version };
  }

  private read(request: RequestOfType<'get' | 'inspect'>): KvAnswer | undefined {
    const name = nameOf(request);
    const answer = this.answers.get(name);
    if (answer instanceof DcacheError) throw answer;
    if (answer === undefined) {
      this.toFetch.set(
        name,
        async () => void this.answers.set(name, await this.fetchResult(request).catch(unlessRejected)),
      );
    }
    return answer;
  }

  /** The positions that a handler draws differ from run to run, so any random bucket answers any of them. */
  private nextSample(request: GetRequest, query: Extract<FieldQuery, { readonly type: 'some' }>): KvAnswer {
    const sample = this.samples[this.usedSamples++];
    if (sample !== undefined) return sample;
    for (let left = Math.max(INITIAL_SAMPLES, this.samples.length); left > 0; left--) {
      const hash = { ...query, at: Math.floor(Math.random() * SCAN_END) };
      this.toFetch.set(`sample ${left}`, async () => void this.samples.push(await this.sendRead({ ...request, hash })));
    }
    throw new NotFetched();
  }

  /** The pages of a B-tree must be consistent with each other, so all are read together if they fit in one reply. */
  private async fieldsOf(key: Uint8Array, of: Collection): Promise<MemoryFields> {
    let answer: KvAnswer;
    try {
      answer = await this.sendRead({ type: 'get', key, hash: { type: 'all', of }, pin: true });
    } catch (error) {
      if (asDcacheError(error).code !== 'VALUE_TOO_LARGE') throw error;
      const page = (request: GetRequest): Promise<KvAnswer> => yieldIfDue().then(() => this.sendRead(request));
      return inSlices(MemoryFields.of((await readInPages(page, key, of)).fields, key));
    }
    const all = answer.type === 'pinned' ? await inSlices(joined(answer.value)) : answer.type === 'get' && answer.value;
    return inSlices(MemoryFields.of(eachFieldIn(all || EMPTY_BYTES), key));
  }
}

/** Returns the condition that a key is as it was read, if it was read. */
function conditionFor(seen: SeenKey | undefined): Condition {
  if (seen === undefined) return ALWAYS;
  return seen.version === 0 ? { type: 'absent' } : { type: 'version', version: seen.version };
}

function nameOf(request: RequestOfType<'get' | 'inspect'>): string {
  const query = request.type === 'get' ? request.hash : undefined;
  const names = query?.type === 'fields' ? query.names.map(toLatin1) : [];
  const as = request.type === 'get' ? request.as : undefined;
  return JSON.stringify([request.type, query?.type, query?.of ?? as, toLatin1(request.key), ...names]);
}

/** Returns an error that the handler must see, and throws any other. */
function unlessRejected(error: unknown): DcacheError {
  if (error instanceof DcacheError && error.code === 'WRONG_TYPE') return error;
  throw error;
}
