/**
 * Application code written before `jsonCodec` clients accepted user-defined value types. Lines that must not compile
 * give the reason as `refused: REASON`.
 */
import { DcacheClient, jsonCodec, type JsonValue, type Key, type Transaction } from 'dcache';

const texts = new DcacheClient();
const json: DcacheClient<JsonValue> = new DcacheClient({ codec: jsonCodec });

export const anyClient: DcacheClient<unknown> = texts;
export const wider: DcacheClient<JsonValue> = texts;

export async function strings(): Promise<string | undefined> {
  await texts.set('a', 5); // refused: 'number' is not assignable to parameter of type 'string'
  await texts.get(5); // refused: 'number' is not assignable to parameter of type 'Key'
  const number: number | undefined = await texts.get('a'); // refused: 'string' is not assignable to type 'number'
  const theme: 'dark' | undefined = await texts.get('a'); // refused: is not assignable to type '"dark"'
  const got: Awaited<ReturnType<typeof texts.get>> = 'a';
  return got ?? theme ?? String(number);
}

export async function parsed(): Promise<JsonValue | undefined> {
  const [first, second] = await Promise.all([json.get('a'), json.get('b')]);
  if (typeof first === 'object' && first !== null && 'name' in first) return first.name;
  let report = await json.getOrSet('report', () => ({ rows: 12 }));
  report = 'later it is a text';
  return second ?? report;
}

/** A wrapper around any client. */
export class Prefixed<V> {
  private readonly client: DcacheClient<V>;
  constructor(client: DcacheClient<V>) {
    this.client = client;
  }
  async get(key: string): Promise<V | undefined> {
    return this.client.get(`p:${key}`);
  }
  async set(key: string, value: V): Promise<boolean> {
    return (await this.client.set(`p:${key}`, value)).applied;
  }
  async computed(key: string, produce: () => V): Promise<V> {
    return this.client.getOrSet(key, produce);
  }
  both(key: string, value: V): Transaction<V, [boolean | Error]> {
    return this.client.transaction().set(key, value);
  }
}
export const prefixed = [new Prefixed(texts), new Prefixed(json)];

export class Counting<V> extends DcacheClient<V> {
  gets = 0;
  override async get(key: Key): Promise<V | undefined> {
    this.gets++;
    return super.get(key);
  }
}

/** A mock, as in an application's tests. */
export class Fake implements Pick<DcacheClient<JsonValue>, 'get' | 'getOrSet' | 'mset'> {
  get(): Promise<JsonValue | undefined> {
    return Promise.resolve(1);
  }
  mset(entries: Iterable<readonly [Key, JsonValue]>): Promise<number[]> {
    return Promise.resolve([...entries].map(() => 1));
  }
  async getOrSet(_key: Key, produce: () => JsonValue | Promise<JsonValue>): Promise<JsonValue> {
    return produce();
  }
}
export class FakeTexts implements Pick<DcacheClient, 'get'> {
  get(): Promise<string | undefined> {
    return Promise.resolve('a');
  }
}
