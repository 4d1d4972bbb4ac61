/** What JSON can say, as types: so that TypeScript takes values that come back as they were, and says why it refuses others. */

export type JsonValue =
  | null
  | boolean
  | number
  | string
  | readonly JsonValue[]
  | { readonly [name: string]: JsonValue | undefined };

/**
 * T where JSON can say it. TypeScript counts no interface as a JsonValue, since others could add members to it: here each member is looked at.
 * Where one cannot be said, the reason stands in its place, and so in the compiler's message.
 */
export type AsJson<T> = unknown extends T
  ? JsonValue
  : T extends JsonValue
    ? T
    : T extends Date
      ? 'JSON has no dates: store date.toISOString()'
      : T extends ReadonlyMap<unknown, unknown>
        ? 'JSON has no maps: store [...map]'
        : T extends ReadonlySet<unknown>
          ? 'JSON has no sets: store [...set]'
          : T extends ArrayBuffer | ArrayBufferView
            ? 'JSON has no bytes: store them with bufferCodec, or as base64'
            : T extends (...args: never) => unknown
              ? 'JSON has no functions'
              : T extends object
                ? JsonMembers<T>
                : never;

/** As AsJson, but that T itself is no date or the like: what a type parameter can be held to. */
export type JsonMembers<T> = { [Name in keyof T]: AsJson<T[Name]> | MaybeMissing<T, T[Name]> };

/** A member that is undefined is left out of an object; in a list it would become null. */
type MaybeMissing<T, Member> = T extends readonly unknown[] ? never : Extract<Member, undefined>;

/** Of a client whose values are of type V: unknown if they are whatever JSON can say, else never. */
export type IfAnyJson<V> = [JsonValue, V] extends [V, JsonValue] ? unknown : never;

/** What clients of `jsonCodec` take beside JsonValue: any T that JSON can say. Other clients, whose `Json` is never, take nothing by it. */
export type Typed<Json, T> = Json & T & AsJson<T>;
