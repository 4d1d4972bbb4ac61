import { expect, test } from 'vitest';
import { DcacheError, type ErrorCode } from '../../src/base/errors.js';
import { Round } from '../../src/client/requester.js';
import { UnresponsiveAddress } from '../../src/net/grpc/channel.js';

function roundOf(...codes: ErrorCode[]): Round {
  const round = new Round();
  codes.forEach((code, i) => round.add(`n${i + 1}:1`, new DcacheError(code, `${code} of n${i + 1}`)));
  return round;
}

test('is final when every node reports missing peers or does not respond', () => {
  expect(roundOf('UNREACHABLE', 'NOT_ENOUGH_NODES').isFinal).toBe(true);
  expect(roundOf('UNREACHABLE', 'NO_LEADER', 'UNREACHABLE').isFinal).toBe(false);
  expect(roundOf('SHUTTING_DOWN').isFinal).toBe(false);
});

test('is not final while a node may only be slow to answer', () => {
  const round = roundOf('UNREACHABLE');
  round.add('n2:1', new UnresponsiveAddress('n2:1', 1_000));
  expect(round.isFinal).toBe(false);
  expect(round.verdict().code).toBe('UNREACHABLE');
});

test("reports a node's error in preference to another's silence", () => {
  expect(roundOf('NOT_ENOUGH_NODES', 'UNREACHABLE').verdict().message).toBe('NOT_ENOUGH_NODES of n1');
  expect(roundOf('NO_LEADER', 'NOT_ENOUGH_NODES', 'UNREACHABLE').verdict().message).toBe('NO_LEADER of n1');
});

test('reports the shortage on which most nodes agree, or each of them after a tie', () => {
  const reported = (...messages: string[]): string => {
    const round = new Round();
    messages.forEach((message, i) => round.add(`n${i}:1`, new DcacheError('NOT_ENOUGH_NODES', message)));
    return round.verdict().message;
  };
  const [two, one] = ['2 of 5 nodes up, 3 needed', '1 of 5 nodes up, 3 needed'];
  expect(reported(two, two, one)).toBe(two);
  expect(reported('group 0 waits for n4', one)).toBe(`group 0 waits for n4; another node reports: ${one}`);
});

test('names all nodes that were asked if none responds', () => {
  expect(roundOf('UNREACHABLE').verdict().message).toBe('UNREACHABLE of n1');
  const verdict = roundOf('UNREACHABLE', 'UNREACHABLE').verdict();
  expect([verdict.code, verdict.message]).toEqual(['UNREACHABLE', 'none of 2 nodes is reachable: n1:1, n2:1']);
});
