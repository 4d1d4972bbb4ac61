/** Connects the real client to a real store, behind a node whose timing and faults the test controls. */
import { onTestFinished } from 'vitest';
import { DcacheError } from '../../src/base/errors.js';
import { DcacheClient } from '../../src/client/client.js';
import type { DcacheClientOptions } from '../../src/client/options.js';
import { encodeReply, encodeResolution, isRecordRequest } from '../../src/protocol/completions.js';
import type { KvReply } from '../../src/protocol/replies.js';
import { isWrite, type KvRequest } from '../../src/protocol/requests.js';
import { FakeNode } from '../support/fake-node.js';
import { newestStore } from '../support/newest-formats.js';
import { MAX_WAIT_MS } from '../support/until.js';

/** Returns a function that executes requests on a new store, with completion records and fences. */
export function storeAnswers(): (request: KvRequest) => KvReply {
  const store = newestStore({});
  const records = new Map<string, Uint8Array>();
  const fenced = new Set<string>();
  return (request) => {
    const id = `${request.writeId?.stream} ${request.writeId?.sequence}`;
    if (isRecordRequest(request)) {
      fenced.add(id);
      return encodeResolution(records.get(id), Infinity);
    }
    if (fenced.has(id)) throw new DcacheError('NO_LEADER', 'the write is fenced');
    const reply = isWrite(request) ? store.apply(request) : store.read(request, 0);
    if (reply.type === 'rejected') throw new DcacheError(reply.code, reply.message);
    if (request.writeId !== undefined) records.set(id, encodeReply(reply).slice());
    return reply;
  };
}

export interface StoreNode {
  readonly node: FakeNode;
  readonly execute: (request: KvRequest) => KvReply;
  /** Creates a client that is closed after the test. */
  readonly connect: (options?: DcacheClientOptions) => DcacheClient;
}

export async function startStoreNode(): Promise<StoreNode> {
  const execute = storeAnswers();
  const node = await FakeNode.start(execute);
  onTestFinished(() => node.kill());
  const connect = (options?: DcacheClientOptions): DcacheClient => {
    const client = new DcacheClient({ url: `dcache://${node.address}`, timeoutMs: MAX_WAIT_MS, ...options });
    onTestFinished(() => client.close());
    return client;
  };
  return { node, execute, connect };
}

/** Holds the next request that matches until `release`. */
export function holdNext(
  { node }: StoreNode,
  matches: (request: KvRequest) => boolean,
): { readonly arrived: Promise<void>; readonly release: () => void } {
  const { answer } = node;
  let release = (): void => undefined;
  const released = new Promise<void>((resolve) => (release = resolve));
  const arrived = new Promise<void>((resolve) => {
    node.answer = async (request, timeoutMs) => {
      if (!isRecordRequest(request) && matches(request)) {
        node.answer = answer;
        resolve();
        await released;
      }
      return answer(request, timeoutMs);
    };
  });
  return { arrived, release };
}
