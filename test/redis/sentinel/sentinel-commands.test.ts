/** Tests the Sentinel port of node n2, whose directory the test sets. */
import { nameIndexOf } from '../../../src/redis/sentinel/spread-hosts.js';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import type { FailoverRequest } from '../../../src/core/cluster/discovery/directory.js';
import { type DiscoveryView, resolveMasters } from '../../../src/core/cluster/discovery/discovery-view.js';
import { Sentinel } from '../../../src/redis/sentinel/sentinel.js';
import { SWITCH_DELAY_MS } from '../../../src/redis/sentinel/sentinel-events.js';
import { directoryOf, reportOf, viewOf } from '../../support/directories.js';
import { FakeRedisPort } from '../../support/fake-redis-port.js';
import { type Decoded, decodeReply, lastReply, pipeline } from '../../support/redis-replies.js';
import { type RedisSocket, request } from '../../support/redis-socket.js';

let sentinel: Sentinel;
let port: FakeRedisPort;
let client: RedisSocket;
let onFailover: (request: FailoverRequest) => void;

function show(view: DiscoveryView): void {
  const problem = view.hasLeader ? undefined : 'the node cannot reach a leader';
  sentinel.update({ view, masters: resolveMasters(view, 'n2', reportOf(2)), problem, quorum: { up: 3, needed: 2 } });
}

const ask = (command: string): Promise<Decoded> => lastReply(client, command);

/** Returns the events that `change` causes, each as its channel and text. */
async function eventsOf(change: () => void): Promise<string[]> {
  const subscriber = await port.connect();
  await subscriber.ask('PSUBSCRIBE', '*');
  change();
  subscriber.send(request('PING'));
  const events: string[] = [];
  for (;;) {
    const [kind, , ...event] = decodeReply(await subscriber.reply()) as string[];
    if (kind === 'pong') return events;
    events.push(event.join(' '));
  }
}

beforeEach(async () => {
  onFailover = () => undefined;
  sentinel = new Sentinel({
    nodeId: 'n2',
    masterName: 'cache',
    downAfterMs: 700,
    requestFailover: (request) => onFailover(request),
  });
  show(viewOf(directoryOf('n1 n2 n3')));
  port = await FakeRedisPort.openSentinel(sentinel);
  client = await port.connect();
});

afterEach(async () => {
  vi.useRealTimers();
  await port.close();
});

test('returns the address of each name as two strings, and nil for an unknown name', async () => {
  expect(await client.ask('sentinel', 'GET-MASTER-ADDR-BY-NAME', 'cache')).toBe(
    '*2\r\n$8\r\n10.0.0.1\r\n$4\r\n7501\r\n',
  );
  for (const [alias, name] of [
    ['GET-PRIMARY-ADDR-BY-NAME cache', 'GET-MASTER-ADDR-BY-NAME cache'],
    ['PRIMARY cache', 'MASTER cache'],
    ['PRIMARIES', 'MASTERS'],
  ])
    expect(await ask(`SENTINEL ${alias}`)).toEqual(await ask(`SENTINEL ${name}`));
  expect(await ask('SENTINEL get-master-addr-by-name cache-2')).toEqual(['10.0.0.3', '7503']);
  expect(await client.ask('SENTINEL', 'get-master-addr-by-name', 'mymaster')).toBe('*-1\r\n');
});

test("describes a master with Redis' fields in Redis' order", async () => {
  const fields = `name cache ip 10.0.0.1 port 7501 runid ${'1'.repeat(40)} flags master link-pending-commands 0 link-refcount 1
    last-ping-sent 0 last-ok-ping-reply 0 last-ping-reply 0 down-after-milliseconds 700 info-refresh 0 role-reported master
    role-reported-time 0 config-epoch 1 num-slaves 0 num-other-sentinels 2 quorum 2 failover-timeout 5000 parallel-syncs 1`;
  expect(await ask('SENTINEL MASTER cache')).toEqual(fields.split(/\s+/));
  const masters = (await ask('SENTINEL MASTERS')) as string[][];
  expect(masters.map((master) => master[1])).toEqual(['cache', 'cache-1', 'cache-2', 'cache-any']);
  expect(await ask('SENTINEL REPLICAS cache')).toEqual([]);
  expect(await ask('SENTINEL SLAVES cache')).toEqual([]);
});

test('lists the other serving nodes as replicas, only to a library that does not check their role', async () => {
  const replicas = async (): Promise<unknown[]> =>
    ((await ask('SENTINEL REPLICAS cache')) as string[][]).map((replica) =>
      [replica[3], replica[5], replica[9]].join(' '),
    );
  await ask('CLIENT SETINFO LIB-NAME predis');
  expect(await replicas()).toEqual([]);
  await ask('CLIENT SETINFO LIB-NAME node-redis(app)');
  expect(await replicas()).toEqual(['10.0.0.2 7502 slave', '10.0.0.3 7503 slave']);
  show(viewOf(directoryOf('n1 n2 n2', [3])));
  expect(await replicas()).toEqual(['10.0.0.2 7502 slave']);
  show(viewOf(directoryOf('n1 n1 n1', [2, 3])));
  expect(await replicas()).toEqual(['10.0.0.1 7501 slave']);
});

test('flags a master whose link has broken, and a Sentinel that is down', async () => {
  show(viewOf(directoryOf('n1 n2 n2', [3]), { disconnected: ['n1'] }));
  expect(await ask('SENTINEL MASTER cache')).toContain('master,disconnected');
  const peers = (await ask('SENTINEL SENTINELS cache')) as string[][];
  expect(peers.map((peer) => [peer[3], peer[5], peer[9]])).toEqual([
    ['10.0.0.1', '7701', 'sentinel,disconnected'],
    ['10.0.0.3', '7703', 's_down,sentinel,disconnected'],
  ]);
});

test('presents itself as a Sentinel, with maps in RESP3', async () => {
  expect(await ask('ROLE')).toEqual(['sentinel', ['cache', 'cache-1', 'cache-2']]);
  expect(await ask('INFO')).toMatch(
    /redis_mode:sentinel[^]*master0:name=cache,status=ok,address=10.0.0.1:7501,slaves=0,sentinels=3/,
  );
  expect(await ask('HELLO 3')).toEqual(expect.arrayContaining(['mode', 'sentinel']));
  expect(await client.ask('SENTINEL', 'MASTER', 'cache')).toMatch(/^%20\r\n/);
  expect(await ask('SENTINEL CKQUORUM cache')).toMatch(/^OK 3 usable Sentinels/);
});

test.each([
  ['GET fruit', /^-ERR unknown command 'GET'.*this is the Sentinel port/],
  ['PUBLISH +switch-master x', /^-ERR unknown command 'PUBLISH'/],
  ['SENTINEL', /^-ERR wrong number of arguments for 'sentinel' command/],
  ['SENTINEL MASTER', /^-ERR wrong number of arguments for 'sentinel\|master' command/],
  ['SENTINEL MASTER cache-3', /^-ERR No such master with that name/],
  ['SENTINEL CKQUORUM other', /^-ERR No such master with that name/],
  ['SENTINEL FAILOVER cache-any', /^-ERR cache-any stands for all other names/],
  ['SENTINEL constructor', /^-ERR unknown subcommand 'constructor'/],
  ['SENTINEL MONITOR a 127.0.0.1 1 2', /^-ERR SENTINEL MONITOR is not supported/],
])('refuses %s', async (command, error) => {
  expect(await ask(command)).toMatch(error);
});

test('publishes the failure of the master and the switch', async () => {
  expect(await eventsOf(() => show(viewOf(directoryOf('n3 n2 n3', [1]))))).toEqual([
    '+sdown master cache 10.0.0.1 7501',
    '+switch-master cache 10.0.0.1 7501 10.0.0.3 7503',
    `+sdown sentinel ${'1'.repeat(40)} 10.0.0.1 7701 @ cache 10.0.0.3 7503`,
  ]);
});

test('delays a switch that ends a period without a master, and keeps later switches behind it', async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  await client.ask('SUBSCRIBE', '+switch-master');
  show(viewOf(undefined, { hasLeader: false }));
  const immediate = await eventsOf(() => {
    show(viewOf(directoryOf('n3 n2 n1')));
    show(viewOf(directoryOf('n2 n3 n1')));
  });
  expect(immediate).toContain('+sdown master cache 10.0.0.1 7501');
  expect(immediate.join()).not.toContain('+switch-master');

  // A client that subscribes during the delay already knows the new master.
  expect(await eventsOf(() => void vi.advanceTimersByTime(SWITCH_DELAY_MS))).toEqual([]);

  expect(await client.reply()).toContain('cache 10.0.0.1 7501 10.0.0.3 7503');
  expect(await client.reply()).toContain('cache 10.0.0.3 7503 10.0.0.2 7502');
});

test('publishes the move of a numbered name only if a client uses it', async () => {
  expect(await eventsOf(() => show(viewOf(directoryOf('n1 n3 n2'))))).toEqual([]);
  await ask('SENTINEL GET-MASTER-ADDR-BY-NAME cache-1');
  expect(sentinel.usedNames).toEqual([1]);
  expect(await eventsOf(() => show(viewOf(directoryOf('n1 n2 n3'))))).toEqual([
    '+switch-master cache-1 10.0.0.3 7503 10.0.0.2 7502',
  ]);
  const usedRemotely = { ...directoryOf('n1 n2 n2'), usedNames: [2] };
  expect(await eventsOf(() => show(viewOf(usedRemotely)))).toEqual([
    '+switch-master cache-2 10.0.0.3 7503 10.0.0.2 7502',
  ]);
});

test('without a master, a query waits for one, and then closes the connection', async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  const until = vi.spyOn(sentinel, 'until');
  const queryWaits = (times: number): Promise<void> =>
    vi.waitFor(() => expect(until).toHaveBeenCalledTimes(times), { interval: 0, timeout: 60_000 });
  const isolated = viewOf(undefined, { hasLeader: false });
  show(isolated);
  expect(await ask('SENTINEL CKQUORUM cache')).toMatch(/^-NOQUORUM .*cannot reach a leader/);
  const answer = ask('SENTINEL GET-MASTER-ADDR-BY-NAME cache');
  await queryWaits(1);
  show(viewOf(directoryOf('n3 n2 n1')));
  expect(await answer).toEqual(['10.0.0.3', '7503']);

  show(isolated);
  client.send(request('SENTINEL', 'MASTERS'));
  await queryWaits(2);
  vi.advanceTimersByTime(1_000);
  expect(await client.rest()).toBe('');
});

test('FAILOVER returns when the name has moved, and refuses if no node can take it', async () => {
  onFailover = ({ index, epoch }) => {
    const directory = directoryOf('n2 n2 n2', [1, 3]);
    show(
      viewOf({
        ...directory,
        names: directory.names.with(index, { nodeId: 'n2', epoch: epoch + 1, forcedFrom: 'n1' }),
      }),
    );
  };
  expect(await ask('SENTINEL FAILOVER cache')).toBe('OK');
  expect(await ask('SENTINEL GET-MASTER-ADDR-BY-NAME cache')).toEqual(['10.0.0.2', '7502']);
  expect(await ask('SENTINEL FAILOVER cache')).toMatch(/^-NOGOODSLAVE/);
});

test('a pipelined query sees the FAILOVER before it', async () => {
  onFailover = ({ index, epoch }) => {
    const directory = directoryOf('n1 n2 n3');
    const names = directory.names.with(index, { nodeId: 'n3', epoch: epoch + 1, forcedFrom: 'n1' });
    setImmediate(() => show(viewOf({ ...directory, names })));
  };
  const replies = await pipeline(client, ['SENTINEL FAILOVER cache', 'SENTINEL GET-MASTER-ADDR-BY-NAME cache']);
  expect(replies).toEqual(['OK', ['10.0.0.3', '7503']]);
});

const OWN_INDEX = nameIndexOf('127.0.0.1', 3);

/** Returns a directory in which the name of this host points to `own`, and all others to `others`. */
const directoryFor = (own: string, others: string, count = 3): ReturnType<typeof directoryOf> =>
  directoryOf(new Array<string>(count).fill(others).with(nameIndexOf('127.0.0.1', count), own).join(' '));

const spreadingSwitches = async (directory: ReturnType<typeof directoryOf>): Promise<string[]> =>
  (await eventsOf(() => show(viewOf(directory)))).filter((event) => event.startsWith('+switch-master cache-any'));

test('the spreading name gives a host one answer, on every connection and in every form', async () => {
  show(viewOf(directoryFor('n3', 'n1')));
  for (let i = 0; i < 10; i++)
    expect(await lastReply(await port.connect(), 'SENTINEL GET-MASTER-ADDR-BY-NAME cache-any')).toEqual([
      '10.0.0.3',
      '7503',
    ]);
  const master = (await ask('SENTINEL MASTER cache-any')) as string[];
  expect(master.slice(0, 6)).toEqual(['name', 'cache-any', 'ip', '10.0.0.3', 'port', '7503']);
  expect(await ask('SENTINEL MASTERS')).toContainEqual(master);
  expect(await ask('SENTINEL CKQUORUM cache-any')).toMatch(/^OK/);
  expect(sentinel.usedNames).toEqual([0]);
});

test('a move of the spreading name is published once it is in use, and only to the hosts that move', async () => {
  show(viewOf(directoryFor('n1', 'n1')));
  expect(await spreadingSwitches(directoryFor('n3', 'n1'))).toEqual([]);
  expect(await spreadingSwitches({ ...directoryFor('n3', 'n2'), usedNames: [0] })).toEqual([]);
  expect(await spreadingSwitches({ ...directoryFor('n1', 'n3'), usedNames: [0] })).toEqual([
    '+switch-master cache-any 10.0.0.3 7503 10.0.0.1 7501',
  ]);
});

test('a host that a new name takes over is sent a switch', async () => {
  let count = 3;
  while (nameIndexOf('127.0.0.1', count) === OWN_INDEX) count++;
  show(viewOf(directoryFor('n1', 'n1')));
  await ask('SENTINEL MASTER cache-any');
  expect(await spreadingSwitches(directoryFor('n3', 'n1', count))).toEqual([
    '+switch-master cache-any 10.0.0.1 7501 10.0.0.3 7503',
  ]);
});
