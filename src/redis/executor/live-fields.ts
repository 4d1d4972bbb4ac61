/**
 * Holds a hash for the field expiry commands that run without an overlay (single-command.ts). Only the overlay handles
 * a field whose expiry time has passed, so nothing here depends on the store's clock or on a pause of expiry.
 */
import { type Field, fieldBytes } from '../../protocol/fields.js';
import { encodeNamedFields } from '../../core/store/collections/hash-answers.js';
import type { AnswerTo, KeyAnswer, RequestOfType } from '../../core/store/keyspace.js';
import type { ReadKey } from '../../core/store/overlay/overlay-key.js';
import type { KeyRequest } from '../../protocol/requests.js';

export class LiveFields {
  /** The change that a command has requested. Any request after it needs an overlay. */
  write: RequestOfType<'change-hash'> | undefined;
  private readonly stored: AnswerTo<'inspect'>;
  private readonly nowMs: number;
  private readonly charge: (bytes: number) => void;

  private constructor(stored: AnswerTo<'inspect'>, nowMs: number, charge: (bytes: number) => void) {
    this.stored = stored;
    this.nowMs = nowMs;
    this.charge = charge;
  }

  /**
   * Returns undefined if the key holds another type.
   * @param charge Receives the size of each field that is read, and may throw.
   */
  static tryRead(
    read: ReadKey,
    key: Uint8Array,
    nowMs: number,
    charge: (bytes: number) => void,
  ): LiveFields | undefined {
    const stored = read({ type: 'inspect', key, opens: true });
    if (stored.type !== 'inspect' || (stored.found && (stored.of !== 'hash' || stored.expiredCount !== 0)))
      return undefined;
    return new LiveFields(stored, nowMs, charge);
  }

  /** Returns undefined if the request needs an overlay. New fields are not counted, because no such command reports them. */
  answer(request: KeyRequest): KeyAnswer | undefined {
    if (this.write !== undefined) return undefined;
    if (request.type === 'inspect') return this.stored;
    if (request.type === 'get') return request.hash?.type === 'fields' ? this.get(request.hash.names) : undefined;
    if (request.type !== 'change-hash' || request.change.type !== 'set') return undefined;
    if (request.change.fields.some((field) => this.hasExpired(field))) return undefined;
    this.write = request;
    return { type: 'change-hash', count: 0, value: null, version: this.stored.version };
  }

  private get(names: readonly Uint8Array[]): KeyAnswer | undefined {
    const { found, reader, version } = this.stored;
    if (!found) return { type: 'get', value: null, version };
    const fields: (Field | undefined)[] = [];
    for (const name of names) {
      const field = reader?.fieldWithExpiry(name);
      if (field === undefined || (field !== null && this.hasExpired(field))) return undefined;
      if (field !== null) this.charge(fieldBytes(field));
      fields.push(field ?? undefined);
    }
    return { type: 'get', value: encodeNamedFields(fields), version };
  }

  private hasExpired({ expiresAtMs = Infinity }: Field): boolean {
    return expiresAtMs <= this.nowMs;
  }
}
