import { expect, test } from 'vitest';
import { CommandFixture } from '../commands-on-a-store.js';

test('scores are doubles in RESP3, and paired with their members, as in Redis 7.0', () => {
  const store = new CommandFixture();
  const answers = [
    ['zadd z 1 a 2.5 b inf c', ':3'],
    ['zadd z incr 0.5 a', ',1.5'],
    ['zadd z nx incr 1 a', '_'],
    ['zscore z c', ',inf'],
    ['zmscore z a none', '*2 ,1.5 _'],
    ['zrange z 0 0 withscores', '*1 *2 $1 a ,1.5'],
    ['zunion 1 z withscores', '*3 *2 $1 a ,1.5 *2 $1 b ,2.5 *2 $1 c ,inf'],
    ['zrandmember z 1 withscores', expect.stringMatching(/^\*1 \*2 \$1 [abc] ,/) as string],
    ['zscan z 0 match a', '*2 $1 0 *2 $1 a $3 1.5'],
    ['zpopmin z', '*2 $1 a ,1.5'],
    ['zpopmin z 1', '*1 *2 $1 b ,2.5'],
    ['zmpop 1 z max', '*2 $1 z *1 *2 $1 c ,inf'],
    ['zmpop 1 z max', '_'],
  ];
  expect(answers.map(([command = '']) => [command, store.line(command, 3)])).toEqual(answers);
});

test('a rank comes with its score, as since Redis 7.2', () => {
  const store = new CommandFixture();
  store.line('zadd z 1 a 2.5 b');
  expect(store.line('zrank z b withscore')).toBe('*2 :1 $3 2.5');
  expect(store.line('zrevrank z b withscore', 3)).toBe('*2 :0 ,2.5');
  expect(store.line('zrank z none withscore')).toBe('*-1');
  expect(store.line('zrank z b withscores')).toBe('-ERR syntax error');
});

test('random members are distinct, unless repeats are allowed', () => {
  const store = new CommandFixture();
  const members = Array.from({ length: 500 }, (_, i) => `m${i}`);
  store.run(['zadd', 'z', ...members.flatMap((member, i) => [`${i}`, member])]);
  const taken = (count: number): string[] => store.line(`zrandmember z ${count}`).match(/m\d+/g) ?? [];
  for (const count of [1, 10, 499, 500, 1000]) {
    const found = taken(count);
    expect(new Set(found).size).toBe(Math.min(count, 500));
    expect(found).toHaveLength(Math.min(count, 500));
  }
  expect(taken(-1000)).toHaveLength(1000);
  expect(members).toContain(taken(1)[0]);
});

test('ZSCAN returns each member once, and no internal ordering data', () => {
  const store = new CommandFixture();
  const members = Array.from({ length: 2_000 }, (_, i) => `p${i}`);
  store.run(['zadd', 'z', ...members.flatMap((member, i) => [`${i}`, member])]);
  const found: string[] = [];
  let cursor = '0';
  do {
    const [, , next = '0', , , ...rest] = store.run(['zscan', 'z', cursor, 'count', '100']).split('\r\n');
    for (let i = 0; i + 3 < rest.length; i += 4) {
      expect(`p${rest[i + 2]}`).toBe(rest[i]);
      found.push(rest[i] ?? '');
    }
    cursor = next;
  } while (cursor !== '0');
  expect(found.sort()).toEqual(members.sort());
});

test('a command too large for one step is refused, but a large sorted set can still be deleted', () => {
  const store = new CommandFixture();
  const padding = 'x'.repeat(300);
  for (let from = 0; from < 4_000; from += 200) {
    store.run(['zadd', 'z', ...Array.from({ length: 200 }, (_, i) => [`${from + i}`, `${from + i}${padding}`]).flat()]);
  }
  expect(() => store.line('zunionstore to 1 z')).toThrow('not carried out at once');
  expect(store.line('exists to')).toBe(':0');
  expect(store.line('zremrangebyrank z 0 -1')).toBe(':4000');
  expect(store.line('exists z')).toBe(':0');
});

const numbered = (from: number, to: number): string[] => Array.from({ length: to - from }, (_, i) => `m${from + i}`);
const scored = (from: number, to: number): string[] => numbered(from, to).flatMap((name) => [name.slice(1), name]);

test('removing nearly all members keeps the others, the TTL and a scan that is in progress', () => {
  const store = new CommandFixture();
  store.run(['zadd', 'z', ...scored(0, 1000)]);
  store.line('expire z 500');
  const seen: string[] = [];
  const scan = (cursor: string): string => {
    const reply = store.line(`zscan z ${cursor} count 300`);
    seen.push(...(reply.match(/m\d+/g) ?? []));
    return reply.split(' ')[2] ?? '0';
  };
  let cursor = scan(scan('0'));
  expect(store.line('zremrangebyscore z 10 989')).toBe(':980');
  while (cursor !== '0') cursor = scan(cursor);
  const kept = [...numbered(0, 10), ...numbered(990, 1000)];
  expect(seen).toEqual(expect.arrayContaining(kept));
  expect(store.line('zrange z 0 -1').match(/m\d+/g)).toEqual(kept);
  expect(['ttl z', 'zscore z m990', 'zscore z m10'].map((text) => store.line(text))).toEqual([':500', '$3 990', '$-1']);
});

test.each(['sadd', 'zadd'])('a limited intersection is exact, whether or not a sample suffices (%s)', (add) => {
  const store = new CommandFixture();
  const elements = add === 'sadd' ? numbered : scored;
  store.run([add, 'a', ...elements(0, 1000)]);
  store.run([add, 'b', ...elements(993, 2000)]);
  for (const count of add === 'sadd' ? ['sintercard', 'zintercard'] : ['zintercard']) {
    const replies = ['a a limit 5', 'a b limit 5', 'a b limit 9', 'a b limit 0'].map((rest) =>
      store.line(`${count} 2 ${rest}`),
    );
    expect(replies).toEqual([':5', ':5', ':7', ':7']);
  }
});

test.each(['ch', 'nx', 'xx ch', 'gt ch', 'lt'])(
  'ZADD %s of many repeated members equals one ZADD for each',
  (options) => {
    const [bulk, single] = [new CommandFixture(), new CommandFixture()];
    const pairs = Array.from({ length: 300 }, (_, i) => `${(i * 7) % 5} m${(i * 11) % 131}`);
    for (const each of [bulk, single]) each.line(`zadd z ${pairs.slice(150, 190).join(' ')}`);
    const sum = pairs.reduce((total, pair) => total + Number(single.line(`zadd z ${options} ${pair}`).slice(1)), 0);
    expect(bulk.line(`zadd z ${options} ${pairs.join(' ')}`)).toBe(`:${sum}`);
    expect(bulk.line('zrange z 0 -1 withscores')).toBe(single.line('zrange z 0 -1 withscores'));
  },
);
