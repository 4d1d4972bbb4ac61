/** Sends requests through the client library or another client, and records them and their results in a history. */
import { assertNever } from '../../src/base/assert.js';
import { asDcacheError, type DcacheError } from '../../src/base/errors.js';
import type { DcacheClient } from '../../src/client/client.js';
import type { CallOptions } from '../../src/client/options.js';
import type { KvCondition, KvInput, KvResult } from '../checker/kv-model.js';
import type { HistoryRecorder } from '../checker/recorder.js';
import { abbreviate, expand, isSized } from './sized-values.js';

export type KvRecorder = HistoryRecorder<KvInput, KvResult>;

export type Recorded =
  | { readonly type: 'done'; readonly result: KvResult }
  | { readonly type: 'failed'; readonly error: DcacheError };

/** A client of some protocol. */
export interface ProtocolClient {
  /** Rejects with a DcacheError, whose `outcome` says whether a write may be done. */
  ask(key: string, input: KvInput, options?: CallOptions): Promise<KvResult>;
  close(): Promise<void>;
}

/** The client, and the history that records its requests. */
export interface RecordedClient {
  readonly name: string;
  readonly client: ProtocolClient;
  readonly recorder: KvRecorder;
}

/** Sends one request, whose values `expand` converts to the real ones. Rejects only for a bug in the caller. */
export async function request(
  { name, client, recorder }: RecordedClient,
  key: string,
  input: KvInput,
  options: CallOptions = {},
): Promise<Recorded> {
  const call = recorder.invoke(name, { key, input }, performance.now());
  try {
    const result = await client.ask(key, input, options);
    call.done(result, performance.now());
    return { type: 'done', result };
  } catch (thrown) {
    const error = asDcacheError(thrown);
    if (error.outcome === 'unknown') call.unknown(performance.now());
    else call.notDone(performance.now());
    return { type: 'failed', error };
  }
}

/** Returns the version in a result, if any. */
export function versionIn(result: KvResult): number | undefined {
  return 'version' in result ? result.version : undefined;
}

/** The client library. */
export class LibraryAdapter implements ProtocolClient {
  private readonly client: DcacheClient;

  constructor(client: DcacheClient) {
    this.client = client;
  }

  ask(key: string, input: KvInput, options: CallOptions = {}): Promise<KvResult> {
    return perform(this.client, key, input, options);
  }

  close(): Promise<void> {
    return this.client.close();
  }
}

async function perform(client: DcacheClient, key: string, input: KvInput, options: CallOptions): Promise<KvResult> {
  switch (input.type) {
    case 'get': {
      const found = await client.getWithVersion(key, options);
      return { type: 'get', value: found === undefined ? null : abbreviate(found.value), version: found?.version ?? 0 };
    }
    case 'inspect': {
      const state = await client.inspect(key, options);
      return { type: 'inspect', found: state !== undefined, version: state?.version ?? 0 };
    }
    case 'set': {
      const { value, condition } = input;
      // The reply contains the previous value, which would be as large as a sized value.
      const getOld = !isSized(value);
      const { applied, version, old } = await client.set(key, expand(value), {
        ...options,
        ...conditionOf(condition),
        getOld,
      });
      const before = old === undefined ? null : abbreviate(old);
      return { type: 'set', applied, version, ...(getOld ? { old: before } : {}) };
    }
    case 'delete': {
      const { condition } = input;
      if (condition !== undefined && condition.type !== 'version') throw new TypeError('deletes know versions only');
      const deleted = await client.delete(key, { ...options, ifVersion: condition?.version });
      return { type: 'delete', deleted };
    }
    case 'incr':
      return increment(client, key, BigInt(input.delta), options);
    case 'append':
      return { type: 'append', length: await client.append(key, input.value, options) };
    case 'lose':
      throw new TypeError('no client requests a loss');
    default:
      return assertNever(input, 'kv operation');
  }
}

/** An error for a value that is not a number counts as a result. */
async function increment(client: DcacheClient, key: string, delta: bigint, options: CallOptions): Promise<KvResult> {
  try {
    return { type: 'incr', value: String(await client.increment(key, delta, options)) };
  } catch (error) {
    if (asDcacheError(error).code === 'INVALID_ARGUMENT') return { type: 'incr', value: null };
    throw error;
  }
}

function conditionOf(condition: KvCondition | undefined): { nx?: true; xx?: true; ifVersion?: number } {
  switch (condition?.type) {
    case undefined:
      return {};
    case 'absent':
      return { nx: true };
    case 'present':
      return { xx: true };
    case 'version':
      return { ifVersion: condition.version };
    default:
      return assertNever(condition, 'condition');
  }
}
