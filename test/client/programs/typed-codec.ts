/**
 * An application whose client stores only values of its own types. Lines that must not compile give the reason as
 * `refused: REASON`.
 */
import { DcacheClient, jsonCodecOf, type Codec, type JsonValue } from 'dcache';

interface User {
  name: string;
  age?: number;
}
interface Report {
  rows: number;
}
interface Visit {
  at: Date;
}

const users = new DcacheClient({ codec: jsonCodecOf<User>() });
const both = new DcacheClient({ codec: jsonCodecOf<User | Report>() });

export async function valuesOfOneType(): Promise<string | undefined> {
  await users.set('ana', { name: 'Ana' });
  await both.set('report', { rows: 12 });
  const report = (await both.get('report')) as Report;
  const user = await users.get('ana');
  await users.set('ana', { rows: report.rows }); // refused: 'rows' does not exist in type 'User'
  const wrong: Report | undefined = await users.get('ana'); // refused: Property 'rows' is missing in type 'User'
  return user?.name ?? String(wrong);
}

export const checked: Codec<User> = jsonCodecOf((json) => {
  if (typeof json === 'object' && json !== null && 'name' in json) return { name: String(json.name) };
  throw new Error('this is no user');
});
export const cast = jsonCodecOf<User>((json) => json as unknown as User);
export const list = jsonCodecOf<readonly User[]>();
export const dates = jsonCodecOf<Visit>(); // refused: JSON has no dates: store date.toISOString()
export const nested = jsonCodecOf<readonly Map<string, Visit>[]>(); // refused: JSON has no maps

/** This is how programs had to write it in earlier releases. */
export function ofAnyType<V extends JsonValue>(read: (json: JsonValue) => V): Codec<V> {
  return jsonCodecOf(read);
}
