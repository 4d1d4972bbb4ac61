/**
 * Expresses JSON-representable values as types, so that TypeScript accepts values that survive a round trip and
 * explains why it rejects others.
 */

export type JsonValue =
  | null
  | boolean
  | number
  | string
  | readonly JsonValue[]
  | { readonly [name: string]: JsonValue | undefined };

/**
 * Resolves to T if T is representable in JSON. TypeScript never treats an interface as a JsonValue, because interfaces
 * can be extended, so each member is checked here. An unrepresentable member is replaced by the reason, which then
 * appears in the compiler's message.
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

/** Works like `AsJson`, but assumes that T itself is not a Date or similar, so it can constrain a type parameter. */
export type JsonMembers<T> = { [Name in keyof T]: AsJson<T[Name]> | MaybeMissing<T, T[Name]> };

/** Allows undefined for object members, which are omitted, but not for array elements, which would become null. */
type MaybeMissing<T, Member> = T extends readonly unknown[] ? never : Extract<Member, undefined>;

/** Resolves to unknown for a client whose value type V is any JSON value, and otherwise to never. */
export type IfAnyJson<V> = [JsonValue, V] extends [V, JsonValue] ? unknown : never;

/**
 * The values that clients with `jsonCodec` accept besides JsonValue: any JSON-representable T. For other clients `Json`
 * is never, so this adds nothing.
 */
export type Typed<Json, T> = Json & T & AsJson<T>;
