/** Tests scripts on the Raft mode leader, with a fake control side. */
import { beforeEach, describe, expect, test } from 'vitest';
import type { ControlRequests } from '../../../src/actors/control/control-options.js';
import { WorkingMemory } from '../../../src/service/working-memory.js';
import { Router } from '../../../src/actors/raft-mode/raft-router.js';
import { StateMachine } from '../../../src/actors/raft-mode/state-machine.js';
import { DcacheError } from '../../../src/base/errors.js';
import type { NodeId } from '../../../src/base/ids.js';
import { NULL_LOGGER } from '../../../src/base/log.js';
import { NEWEST_CLUSTER_VERSION } from '../../../src/core/cluster/cluster-version.js';
import type { ClusterView } from '../../../src/core/cluster/view.js';
import { decodeWriteBatch } from '../../../src/core/store/log/write-batch.js';
import { NO_LIMIT } from '../../../src/core/store/reclaim/memory-limiter.js';
import type { KvReply } from '../../../src/protocol/replies.js';
import type { KvRequest } from '../../../src/protocol/requests.js';
import type { SegmentKvStore } from '../../../src/core/store/segment-kv-store.js';
import { KeyEventBuffer } from '../../../src/core/store/watch/key-event-buffer.js';
import { KeyWatch } from '../../../src/core/store/watch/key-watch.js';
import { withLookups } from '../../../src/redis/program/lookup-report.js';
import { NodeScripts } from '../../../src/redis/server/node-scripts.js';
import { CLUSTER, member } from '../../core/cluster/some-members.js';
import { scripted, replyOf } from '../../redis/scripts/empty-cache.js';
import { newestStore } from '../../support/newest-formats.js';
import { VirtualScheduler } from '../../support/virtual-scheduler.js';
import { firstEntryOf } from './first-entry.js';
import { localContainment } from '../../support/containment.js';

const K = { keys: ['k'] };
const INCR = "return redis.call('INCR', KEYS[1])";
const GET = "return redis.call('GET', KEYS[1])";
const POP = "return redis.call('RPOP', KEYS[1])";
const NIL = '$-1\r\n';
const increment = (key = 'k'): KvRequest => ({ type: 'increment', key: Buffer.from(key), delta: 1n });

const LEADING: ClusterView = {
  nodeId: 'n1' as NodeId,
  raftId: 1,
  clusterId: CLUSTER,
  role: 'leader',
  term: 1,
  leader: 1,
  members: [member(1), member(2), member(3)],
  voters: [1, 2, 3],
  size: 3,
  needed: 2,
  up: 3,
  missing: [],
  clusterVersion: NEWEST_CLUSTER_VERSION,
  heldBackBy: [],
  redisClusterAddresses: [],
};

type Proposals = ControlRequests['proposals'];

let scheduler: VirtualScheduler;
let router: Router;
let store: SegmentKvStore;
let submitted: ControlRequests[];
let forwarded: KvRequest[];
let applied: number;
/** The tickets of the unanswered read-index requests. */
let readTickets: number[];
let clockAheadMs: number;

beforeEach(() => {
  scheduler = new VirtualScheduler();
  [submitted, forwarded, applied, readTickets, clockAheadMs] = [[], [], 0, [], 0];
  const watch = new KeyWatch();
  store = newestStore({ keyEvents: new KeyEventBuffer(watch) });
  router = new Router({
    containment: localContainment(),
    stateMachine: new StateMachine(store),
    forwarder: { forward: (_, request) => void forwarded.push(request) },
    scheduler,
    workingMemory: new WorkingMemory({ scheduler }),
    wallMs: () => 1_000_000 + clockAheadMs + scheduler.nowMs(),
    memoryRules: NO_LIMIT,
    scripts: new NodeScripts(NULL_LOGGER, watch).engine,
    logger: NULL_LOGGER,
    submit: (requests) => {
      submitted.push(requests);
      readTickets.push(...requests.reads);
    },
  });
  router.onEvent({ type: 'view', view: LEADING });
  router.onEvent({ type: 'committed', entries: [firstEntryOf(1, ++applied)] });
});

/** The outcome, or undefined while it is pending. */
function execute(request: KvRequest): () => string | undefined {
  let outcome: KvReply | DcacheError | undefined;
  const caller = {
    onReply: (reply: KvReply) => (outcome = reply),
    onFailure: (error: DcacheError) => (outcome = error),
  };
  router.ask(request, 5_000, false, caller);
  return () => {
    if (outcome === undefined) return undefined;
    return outcome instanceof DcacheError
      ? outcome.code
      : outcome.type === 'increment'
        ? `${outcome.value}`
        : replyOf(outcome);
  };
}

/** Ends the event-loop iteration, and returns the proposals. */
async function iteration(): Promise<Proposals> {
  await scheduler.settle();
  return submitted.splice(0).flatMap(({ proposals }) => proposals);
}

async function commit(proposals: Proposals, appliedTerm = 1): Promise<void> {
  for (const { ticket, data } of proposals) {
    const index = ++applied;
    router.onEvent({ type: 'proposed', ticket, index, term: 1 });
    router.onEvent({ type: 'committed', entries: [{ term: appliedTerm, index, type: 'normal', data }] });
  }
  await scheduler.settle();
}

/** Answers the read-index requests. */
async function confirm(index = applied): Promise<void> {
  await scheduler.settle();
  for (const ticket of readTickets.splice(0)) router.onEvent({ type: 'read-ready', ticket, index });
  await scheduler.settle();
}

async function write(text: string): Promise<void> {
  execute(scripted(text, K));
  await commit(await iteration());
}

const follow = (): void => router.onEvent({ type: 'view', view: { ...LEADING, role: 'follower', leader: 2, term: 2 } });

const logged = (proposals: Proposals): readonly string[][] =>
  proposals.map(({ data }) => {
    return decodeWriteBatch(data).writes.map((write) => {
      return write.type === 'transaction' ? write.requests.map(({ type }) => type).join(' ') : write.type;
    });
  });

describe('a script', () => {
  test('is logged as its effects', async () => {
    const script = execute(scripted(INCR, K));
    const proposals = await iteration();
    expect(logged(proposals)).toEqual([['increment']]);
    expect(script()).toBeUndefined();
    await commit(proposals);
    expect(script()).toBe(':1\r\n');
  });

  test('runs again after a concurrent write to its key, once no write is in flight', async () => {
    const write = execute(increment());
    const inFlight = await iteration();
    const script = execute(scripted(INCR, K));
    const tooEarly = await iteration();
    await commit(inFlight);
    const others = [execute(increment()), execute(increment())];
    const overtaking = await iteration();
    await commit(tooEarly);
    // A write to its key is in flight, so the script waits, and so do later writes.
    const later = execute(increment());
    expect(await iteration()).toEqual([]);
    await commit(overtaking);
    const last = await iteration();
    expect(logged(last)).toEqual([['increment', 'increment']]);
    await commit(last);
    expect([write(), ...others.map((other) => other()), script(), later()]).toEqual(['1', '2', '3', ':4\r\n', '5']);
  });

  test('that runs for too long is not logged, and delays none in its batch', async () => {
    const stopped = execute(scripted("redis.call('SET', KEYS[1], 'x') while true do end", K));
    const script = execute(scripted(INCR, K));
    const proposals = await iteration();
    expect(stopped()).toBeUndefined();
    await confirm();
    expect(stopped()).toMatch(/^-ERR the script takes too much time/);
    await commit(proposals);
    expect(script()).toBe(':1\r\n');
  });

  test('goes to the leader that has replaced its entry', async () => {
    const script = execute(scripted(INCR, K));
    const proposals = await iteration();
    follow();
    await commit(proposals, 2);
    expect([script(), forwarded]).toEqual([undefined, [scripted(INCR, K)]]);
  });

  test('goes to the next leader if it has not begun', async () => {
    const script = execute(scripted(INCR, K));
    router.onEvent({ type: 'view', view: { ...LEADING, role: 'follower', leader: 2, term: 2 } });
    await iteration();
    expect(forwarded).toMatchObject([{ type: 'transaction', script: { readsOnly: false } }]);
    expect(script()).toBeUndefined();
  });
});

describe('scripts', () => {
  test('for the same key are one transaction, in their order', async () => {
    const scripts = Array.from({ length: 5 }, () => execute(scripted(INCR, K)));
    const proposals = await iteration();
    expect(logged(proposals)).toEqual([[Array(5).fill('increment').join(' ')]]);
    await commit(proposals);
    expect(scripts.map((script) => script())).toEqual([':1\r\n', ':2\r\n', ':3\r\n', ':4\r\n', ':5\r\n']);
  });

  test('for other keys run concurrently', async () => {
    const scripts = ['a', 'b'].map((key) => execute(scripted(INCR, { keys: [key] })));
    const proposals = await iteration();
    expect(logged(proposals)).toEqual([['increment', 'increment']]);
    await commit(proposals);
    expect(scripts.map((script) => script())).toEqual([':1\r\n', ':1\r\n']);
  });

  test('that a later one connects are one transaction with it', async () => {
    const scripts = [['a'], ['b'], ['b', 'a'], ['b'], ['c']].map((keys) => execute(scripted(INCR, { keys })));
    const proposals = await iteration();
    expect(logged(proposals)).toEqual([['increment', Array(4).fill('increment').join(' ')]]);
    await commit(proposals);
    expect(scripts.map((script) => script())).toEqual([':1\r\n', ':1\r\n', ':2\r\n', ':3\r\n', ':1\r\n']);
  });

  test('wait for an earlier one that shares a key, and are then batched', async () => {
    const first = execute(scripted(INCR, K));
    const inFlight = await iteration();
    const both = execute(
      scripted("return redis.call('INCR', KEYS[1]) + redis.call('INCR', KEYS[2])", { keys: ['k', 'l'] }),
    );
    const other = execute(scripted(INCR, { keys: ['l'] }));
    expect(await iteration()).toEqual([]);
    await commit(inFlight);
    const batched = await iteration();
    expect(batched).toHaveLength(1);
    await commit(batched);
    expect([first(), both(), other()]).toEqual([':1\r\n', ':3\r\n', ':2\r\n']);
  });

  test('that exceed the size of one transaction are split', async () => {
    const text =
      "redis.call('SET', KEYS[1], string.rep('x', 600000)) return redis.call('SET', KEYS[2], string.rep('x', 300000))";
    const scripts = ['a', 'b'].map((key) => execute(scripted(text, { keys: [key, 'common'] })));
    const first = await iteration();
    await commit(first);
    expect(scripts.map((script) => script())).toEqual(['+OK\r\n', undefined]);
    await commit(await iteration());
    expect(scripts.map((script) => script())).toEqual(['+OK\r\n', '+OK\r\n']);
  });
});

describe('a read-only script', () => {
  const READ_ONLY = { ...K, readsOnly: true };

  test('runs on a follower once that has applied the read index', async () => {
    execute(increment());
    const inFlight = await iteration();
    follow();
    const script = execute(scripted(GET, READ_ONLY));
    await confirm(applied + 1);
    expect(script()).toBeUndefined();
    await commit(inFlight);
    expect([script(), forwarded, await iteration()]).toEqual(['$1\r\n1\r\n', [], []]);
  });

  test('counts a TTL down by the clock, and has the leader log an expiry before it runs', async () => {
    await write("redis.call('SET', KEYS[1], 'v', 'PX', 1000)");
    follow();
    const ttlAfter = async (ms: number): Promise<string | undefined> => {
      clockAheadMs = ms;
      const script = execute(scripted("return redis.call('PTTL', KEYS[1])", READ_ONLY));
      await confirm();
      return script();
    };
    expect([await ttlAfter(400), await ttlAfter(1_050)]).toEqual([':600\r\n', undefined]);
    expect(forwarded).toMatchObject([{ type: 'transaction', requests: [{ type: 'inspect' }] }]);
  });
});

describe('a script that turns out to write nothing', () => {
  test('is not logged, and is answered after the read index', async () => {
    const script = execute(scripted(POP, K));
    expect([await iteration(), script()]).toEqual([[], undefined]);
    await confirm();
    expect([await iteration(), script()]).toEqual([[], NIL]);
  });

  test('runs once more if its key has changed by then, and needs no second confirmation', async () => {
    execute(increment());
    const inFlight = await iteration();
    const script = execute(scripted(GET, K));
    await iteration();
    await commit(inFlight);
    await confirm();
    expect([script(), readTickets, await iteration()]).toEqual(['$1\r\n1\r\n', [], []]);
  });

  test('is logged if it writes when it runs again', async () => {
    const script = execute(scripted(POP, K));
    await iteration();
    await write("redis.call('LPUSH', KEYS[1], 'a')");
    await confirm();
    expect(script()).toBeUndefined();
    await commit(await iteration());
    expect(script()).toBe('$1\r\na\r\n');
  });

  test('is definitely not applied if the confirmation never arrives', async () => {
    const script = execute(scripted(POP, K));
    await iteration();
    router.stop();
    expect(script()).toBe('SHUTTING_DOWN');
  });

  test('is logged if it saw a key expire before the log did', async () => {
    await write("redis.call('SET', KEYS[1], 'v', 'PX', 1000)");
    clockAheadMs = 1_000;
    const script = execute(scripted(GET, K));
    await commit(await iteration());
    expect(script()).toBe(NIL);
  });

  test('may delete a missing key, unless a miss was noted', async () => {
    const remove = scripted("return redis.call('DEL', KEYS[1])", K);
    const script = execute(remove);
    await confirm();
    expect([script(), await iteration()]).toEqual([':0\r\n', []]);
    execute({ type: 'get', key: Buffer.from('k'), notesMiss: true });
    await confirm();
    execute(remove);
    expect(logged(await iteration())).toEqual([['delete']]);
  });

  test('is not inferred from a push and a pop that cancel out', async () => {
    const scripts = ["return redis.call('LPUSH', KEYS[1], 'a')", POP].map((text) => execute(scripted(text, K)));
    await commit(await iteration());
    expect(scripts.map((script) => script())).toEqual([':1\r\n', '$1\r\na\r\n']);
  });

  test('is not stopped because of uncommitted writes', async () => {
    execute(scripted(INCR, K));
    const script = execute(scripted("while redis.call('EXISTS', KEYS[1]) == 1 do end return 7", K));
    await commit(await iteration(), 2);
    await confirm();
    expect(script()).toBeUndefined();
  });
});

describe('expiry', () => {
  function scan(): () => readonly string[] | undefined {
    let keys: readonly string[] | undefined;
    const [cursor, prefix] = [new Uint8Array(), new Uint8Array()];
    router.ask({ type: 'scan', cursor, prefix, limit: 10, withValues: false }, 5_000, false, {
      onReply: (reply) =>
        (keys = reply.type === 'scan' ? reply.entries.map(({ key }) => Buffer.from(key).toString()) : []),
      onFailure: (error) => expect.fail(error.message),
    });
    return () => keys;
  }

  test('no field expires in the middle of a script', async () => {
    const fields = ['a', 'b'].map((name, i) => ({
      name: Buffer.from(name),
      value: Buffer.from(`${i + 1}`),
      expiresAtMs: 1_100_000,
    }));
    store.apply({ type: 'change-hash', key: Buffer.from('k'), change: { type: 'set', fields } });
    // The clock passes the expiry during the first read of a field.
    const read = store.read.bind(store);
    store.read = (request, nowMs) => {
      if (request.type === 'get') clockAheadMs += 200_000;
      return read(request, nowMs);
    };
    const text = "return {redis.call('HGET', KEYS[1], 'a'), redis.call('HGET', KEYS[1], 'b')}";
    const script = execute(scripted(text, { ...K, readsOnly: true }));
    await confirm();
    expect(script()).toBe('*2\r\n$1\r\n1\r\n$1\r\n2\r\n');
  });

  test('a scan omits a key that has expired ahead of the log, and otherwise logs nothing', async () => {
    await write("redis.call('SET', KEYS[1], 1, 'PX', 20)");
    const early = scan();
    await confirm();
    expect([early(), await iteration()]).toEqual([['k'], []]);
    await scheduler.advance(30);
    const late = scan();
    await confirm();
    expect(late()).toBeUndefined();
    await commit(await iteration());
    await confirm();
    expect(late()).toEqual([]);
  });
});

describe('a change of the leader', () => {
  const push = scripted("return redis.call('HSET', KEYS[1], 'f', 'v')", K);

  test.each(['forwarding-disabled', 'no-leader'] as const)(
    'forwards the script instead of its effects, which were dropped for %s',
    async (reason) => {
      const script = execute(push);
      for (const { ticket } of await iteration()) router.onEvent({ type: 'not-proposed', ticket, reason });
      follow();
      await iteration();
      expect([script(), forwarded]).toEqual([undefined, [push]]);
    },
  );
});

describe('after an outage', () => {
  const key = Buffer.from('k');
  let outcomes: (KvReply | DcacheError)[];
  const ask = (request: KvRequest): void => {
    const record = (outcome: KvReply | DcacheError): void => void outcomes.push(outcome);
    router.ask(request, 5_000, false, { onReply: record, onFailure: record });
  };

  beforeEach(async () => {
    outcomes = [];
    await write("return redis.call('SET', KEYS[1], 'v', 'PX', 1500)");
    clockAheadMs = 10_000;
  });

  test.each<[string, KvRequest, object]>([
    ['a get', { type: 'get', key }, { value: null }],
    ['an inspect', { type: 'inspect', key }, { found: false }],
    ['a count', { type: 'count' }, { keys: 0 }],
    [
      'a read-only script',
      scripted(GET, { ...K, readsOnly: true }),
      { encodedReply: withLookups(Buffer.from(NIL), { hits: 0, misses: 1, undeclared: [] }) },
    ],
  ])('%s waits until the log time has advanced', async (_name, request, expected) => {
    ask(request);
    await confirm();
    expect(outcomes).toEqual([]);
    await commit(await iteration());
    await confirm();
    expect(outcomes).toMatchObject([expected]);
  });

  test('a read of another key does not wait', async () => {
    ask({ type: 'get', key: Buffer.from('other') });
    await confirm();
    expect(outcomes).toMatchObject([{ value: null }]);
  });

  test('a follower fails its reads if the log time does not advance', async () => {
    follow();
    ask({ type: 'get', key });
    ask(scripted(GET, { ...K, readsOnly: true }));
    for (let i = 0; i < 60; i++) {
      await confirm();
      await scheduler.advance(100);
    }
    const timeout = { code: 'DEADLINE_EXCEEDED', message: 'a read got no reply within 5000 ms' };
    expect(outcomes).toMatchObject([timeout, timeout]);
  });
});
