/** Compares commands that run without an overlay with the same commands on one. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { toLatin1 } from '../../../src/base/bytes.js';
import { SegmentStore } from '../../../src/core/store/segments/segment-store.js';
import { COMMANDS } from '../../../src/redis/commands/command-table.js';
import { SingleCommand } from '../../../src/redis/executor/single-command.js';
import { withoutReports } from '../../../src/redis/requests/program-request.js';
import { CommandFixture } from '../commands/commands-on-a-store.js';
import { CountedCluster } from '../complexity/counted-cluster.js';

/** Returns the reply, or undefined if the command needs an overlay. */
function runSingle({ cache }: CommandFixture, line: string, laterMs = 0): string | undefined {
  const { engine, store } = cache;
  const nowMs = cache.nowMs + laterMs;
  const [name = '', ...args] = line.split(' ');
  const script = new SingleCommand(
    COMMANDS.get(name)!,
    args.map((each) => Buffer.from(each)),
    2,
  );
  const request = { type: 'transaction', key: Buffer.from('k'), unchanged: [], requests: [], script } as const;
  const result = engine.runSingle(request, (read) => store.read(read, nowMs), nowMs);
  if (result?.write !== undefined) store.apply(result.write);
  return result && toLatin1(withoutReports(result.encodedReply));
}

test.each([
  'bitcount k; bitpos k 0; setbit k 9 0; setbit k 511 1; setbit k 511 1; bitcount k 1 -1; bitpos k 1',
  'bitfield k set u8 4 200 incrby i4 6 9 get u16 0; bitfield_ro k get u8 800',
  'pfcount k; pfadd k; pfadd k a b; pfadd k a; pfmerge k; pfdebug todense k; pfadd k c; pfcount k',
])('%s', (lines) => {
  const [single, overlay] = [new CommandFixture(), new CommandFixture()];
  for (const line of lines.split('; ')) {
    expect(runSingle(single, line)).toBe(overlay.run(line.split(' ')));
    for (const next of ['get k', 'pexpiretime k', 'pexpireat k 9000000'])
      expect(single.line(next)).toBe(overlay.line(next));
  }
});

test.each([
  ['sadd k a', 'setbit k 0 1'],
  ['setbit k 200000 1', 'setbit k 0 1'],
  ['set k a', 'setbit k 200000 1'],
  ['set k a', 'pfadd k a'],
  ['setbit k 900000 1', 'bitcount k'],
  ['set k a', 'httl k fields 1 a'],
  ['sadd k a', 'hexpire k 9 fields 1 a'],
  ['hset k a 1', 'hexpire k 0 fields 1 a'],
  ['hset k a 1', 'hsetex k px 0 fields 1 a 2'],
])('after %s, %s needs an overlay', (setup, line) => {
  const redis = new CommandFixture();
  redis.line(setup);
  expect(runSingle(redis, line)).toBeUndefined();
});

test('field expiry commands need no overlay until a field has expired', () => {
  const [single, overlay] = [new CommandFixture(), new CommandFixture()];
  for (const line of [
    'hexpire k 9 fields 1 a',
    'hsetex k xx fields 1 a 1',
    'hsetex k fields 3 a 1 b 2 a 3',
    'hexpire k 9 nx fields 3 a c a',
    'hsetex k fxx keepttl fields 1 a 4',
    'hgetex k ex 20 fields 2 b c',
    'hpttl k fields 3 a b c',
    'hpersist k fields 2 b b',
  ]) {
    expect(runSingle(single, line)).toBe(overlay.run(line.split(' ')));
    for (const next of ['hgetall k', 'hpexpiretime k fields 2 a b', 'pexpiretime k', 'pexpireat k 9000000'])
      expect(single.line(next)).toBe(overlay.line(next));
  }
  expect(runSingle(single, 'hpersist k fields 1 a', 9_000)).toBeUndefined();
});

test('a short range of a large bitmap needs no overlay', () => {
  const redis = new CommandFixture();
  redis.line('bitfield k set u1 900000 1 set u1 31 1');
  expect(runSingle(redis, 'bitpos k 1')).toBe(':31\r\n');
});

test('a primary writes the string on its fast path, and keeps the TTL', async () => {
  const cluster = await CountedCluster.start();
  onTestFinished(() => cluster.stop());
  const run = (line: string): Promise<string> => cluster.run([line.split(' ')]);
  await run('set {k} a pxat 4102444800000');
  const setFast = vi.spyOn(SegmentStore.prototype, 'setFast');
  onTestFinished(() => setFast.mockRestore());
  const replies: string[] = [];
  for (const line of ['setbit {k} 6 1', 'setbit {k}new 6 1', 'get {k}', 'pexpiretime {k}', 'pexpiretime {k}new'])
    replies.push((await run(line)).trim());
  expect(replies).toEqual([':0', ':0', '$1\r\nc', ':4102444800000', ':-1']);
  expect(setFast).toHaveBeenCalledTimes(2);
});
