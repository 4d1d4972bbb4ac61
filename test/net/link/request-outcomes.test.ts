import { expect, test } from 'vitest';
import type { KvRequest } from '../../../src/protocol/requests.js';
import { MESSAGE_TAG } from '../../../src/protocol/programs.js';
import { abortError, brokenError, timeoutError } from '../../../src/net/link/request-outcomes.js';

const key = Buffer.from('k');
const READS = { type: 'transaction', key, unchanged: [], requests: [{ type: 'inspect', key }] } as const;
const program = (readsOnly: boolean, tag = 0): KvRequest => ({
  ...READS,
  script: { program: Uint8Array.of(tag), readsOnly },
});

test.each<[string, KvRequest]>([
  ['a get', { type: 'get', key }],
  ['a transaction of reads', READS],
  ['a read-only program', program(true)],
])('%s without a reply is not reported as a write', (_name, request) => {
  const sent = { request, mayHaveApplied: true };
  expect(timeoutError(sent, 'n2', 5).message).toBe('n2 did not reply within 5 ms to a read');
  expect([brokenError(sent, 'closed').outcome, abortError(sent).outcome]).toEqual(['not-done', 'not-done']);
});

test.each([
  ['a program that may write', program(false)],
  ['a message that takes locks', program(true, MESSAGE_TAG)],
])('%s without a reply has an unknown outcome', (_name, request) => {
  expect(brokenError({ request, mayHaveApplied: true }, 'closed').outcome).toBe('unknown');
});
