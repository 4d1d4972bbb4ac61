/**
 * An application that stores its own types with `jsonCodec`. Lines that must not compile give the reason as `refused:
 * REASON`.
 */
import { DcacheClient, jsonCodec, type JsonValue } from 'dcache';

interface User {
  name: string;
  age?: number;
  nickname: string | undefined;
  friends: User[];
}
interface Report {
  readonly rows: readonly (readonly [string, number])[];
}
class Point {
  readonly x: number;
  constructor(x: number) {
    this.x = x;
  }
}
enum Colour {
  Red = 'red',
}

interface Visit {
  user: User;
  at?: Date;
}
class Account {
  balance = 0;
  deposit(amount: number): void {
    this.balance += amount;
  }
}

declare const user: User;
declare const report: Report;
declare const visit: Visit;
declare const something: unknown;

const cache = new DcacheClient({ codec: jsonCodec });

export async function whatJsonCanSay(): Promise<void> {
  await cache.set('user', user, { ttlMs: 1000 });
  await cache.set<User | Report | null>('either', Math.random() > 0.5 ? user : report);
  await cache.set('users', [user, null]);
  await cache.set('nested', { user, count: 1, reports: { may: report } });
  await cache.set('point', new Point(1));
  await cache.set('colour', { colour: Colour.Red });
  await cache.set('literal', { name: 'Ana', tags: ['a', 1, null], missing: undefined });
  await cache.mset([['user', user]]);
  await cache.mset(new Map([['report', report]]));
  await cache.transaction().set('{a}user', user).set('{a}count', 1).execute();
}

export async function whatComesBack(): Promise<(User | undefined)[]> {
  const computed: User[] = await cache.getOrSet('users', () => [user]);
  const later: Report = await cache.getOrSet('report', async () => Promise.resolve(report), { ttlMs: 1000 });
  await cache.getOrSet('users', ({ signal }) => (signal.aborted ? [] : [user]));
  const named = await cache.get<User>('user');
  const cast = (await cache.get('user')) as User;
  const declared: Report | undefined = await cache.get('report');
  const versioned = await cache.getWithVersion<User>('user');
  const several = (await cache.mget(['user', 'other'])) as (User | undefined)[];
  const taken: User | undefined = await cache.getAndDelete('user');
  const read = await cache.getAndExpire<User>('user', 1000);
  const json = await cache.get('anything');
  const same: JsonValue | undefined = json;
  return [
    versioned?.value,
    ...several,
    taken,
    read,
    computed[0],
    named,
    cast,
    { ...cast, name: String(same ?? declared ?? later) },
  ];
}

export async function whatJsonCannotSay(): Promise<void> {
  await cache.set('date', new Date()); // refused: JSON has no dates: store date.toISOString()
  await cache.set('visit', visit); // refused: JSON has no dates
  await cache.set('visits', { may: [visit] }); // refused: JSON has no dates
  await cache.set('map', new Map([['a', 1]])); // refused: JSON has no maps: store [...map]
  await cache.set('set', { tags: new Set(['a']) }); // refused: JSON has no sets: store [...set]
  await cache.set('bytes', Buffer.from('a')); // refused: JSON has no bytes
  await cache.set('id', 5n); // refused: 'JsonValue'
  await cache.set('function', () => 1); // refused: JSON has no functions
  await cache.set('account', new Account()); // refused: JSON has no functions
  await cache.set('nothing', undefined); // refused: 'undefined' is not assignable
  await cache.set('gap', [undefined]); // refused: 'undefined' is not assignable
  await cache.set('unknown', something); // refused: 'unknown' is not assignable
  await cache.mset([['visit', visit]]); // refused: JSON has no dates
  await cache.getOrSet('visit', () => visit); // refused: JSON has no dates
  await cache.transaction().set('visit', visit).execute(); // refused: JSON has no dates
}
