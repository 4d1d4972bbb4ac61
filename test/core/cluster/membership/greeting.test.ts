import { expect, test } from 'vitest';
import type { ErrorCode } from '../../../../src/base/errors.js';
import { MIN_CLUSTER_VERSION } from '../../../../src/base/features.js';
import type { NodeId } from '../../../../src/base/ids.js';
import {
  GREETING_ROUNDS,
  type GreetingAnswers,
  judgeGreeting,
  planGreeting,
} from '../../../../src/core/cluster/membership/greeting.js';
import type { Founder, NodeIdentity } from '../../../../src/core/cluster/membership/node-identity.js';
import { CLUSTER, nodeIdentity } from '../some-members.js';

const at = (nodeId: string, controlAddress: string): Founder => ({ nodeId: nodeId as NodeId, controlAddress });
const running = (newestVersion: number, clusterVersion: number, more: Partial<NodeIdentity> = {}): NodeIdentity =>
  nodeIdentity('n2', { clusterId: CLUSTER, mode: 'raft', newestVersion, clusterVersion, ...more });
const refusing = (code: ErrorCode, isMember = true): GreetingAnswers['refusals'] => [
  { from: { ...at('n3', 'c:1'), isMember }, code, message: 'wrong secret' },
];

const [OLD, MIN] = [MIN_CLUSTER_VERSION - 1, MIN_CLUSTER_VERSION];
const SILENCE: GreetingAnswers = { identities: [], refusals: [], late: [] };
const OLD_NODE = { identities: [running(OLD, OLD)] };
const TIMEOUT = { late: [{ ...at('n2', 'b:1'), isMember: true }] };

/** Greets until there is a verdict. The last answers repeat. */
function greet(...script: Partial<GreetingAnswers>[]): { readonly rounds: number; readonly reason?: string } {
  const rounds: GreetingAnswers[] = [];
  for (;;) {
    rounds.push({ ...SILENCE, ...(script[rounds.length] ?? script.at(-1)) });
    const verdict = judgeGreeting(rounds);
    if (verdict.type === 'start') return { rounds: rounds.length };
    if (verdict.type === 'exit') return { rounds: rounds.length, reason: verdict.reason };
  }
}

test('every address of the log and the flags is greeted once, and only unambiguous ones stand for a member', () => {
  const members = [at('n1', 'a:1'), at('n2', 'b:1'), at('n3', 'c:1'), at('n5', 'e:1')];
  const founders = [at('n1', 'a:1'), at('n2', 'b:1'), at('n3', 'moved:1'), at('n4', 'd:1')];
  const plan = planGreeting('n1', members, founders).map(({ controlAddress, isMember }) => [controlAddress, isMember]);
  expect(Object.fromEntries(plan)).toEqual({ 'b:1': true, 'c:1': false, 'moved:1': false, 'd:1': false, 'e:1': true });
  expect(plan).toHaveLength(5);
});

test.each<[string, NodeIdentity[], GreetingAnswers['refusals']]>([
  ['no member runs', [], []],
  ['the members are at the minimum', [running(MIN, MIN)], []],
  ['another member is still applying its log', [running(MIN, 1), running(MIN, MIN)], []],
  ['an old node belongs to no cluster', [running(OLD, 1, { clusterId: '' })], []],
  ['another cluster has the address of a member', [], refusing('WRONG_CLUSTER')],
  ['a stranger refuses', [], refusing('CONFIG_INVALID', false)],
  ['a member refuses after the cluster has risen', [running(MIN, MIN)], refusing('CONFIG_INVALID')],
])('a node starts if %s', (_, identities, refusals) => {
  expect(greet({ identities, refusals })).toEqual({ rounds: 1 });
});

test.each([
  ['an older release runs', [running(OLD, OLD)]],
  ['the previous release is held back', [running(MIN, OLD)]],
])('a node names both ways out if %s', (_, identities) => {
  expect(greet({ identities }).reason).toMatch(
    /^n2 is running at .* either finish a rolling upgrade .* or stop all nodes and then start them with this release$/,
  );
});

test('a member that refuses the greeting may be old', () => {
  expect(greet({ refusals: refusing('CONFIG_INVALID') }).reason).toMatch(/^n3 at c:1 .*wrong secret/);
});

test.each([running(3, 3, { mode: 'ecc' }), running(OLD, OLD, { mode: 'ecc', isPersistOff: true })])(
  'the message says that a stop loses values that are only in memory',
  (identity) => expect(greet({ identities: [identity] }).reason).toContain('loses the values'),
);

test('beside upgraded nodes, only the older one has to stop', () => {
  expect(greet({ identities: [running(MIN, MIN), running(OLD, OLD)] }).reason).toMatch(/^n2 still runs .*: stop it,/);
});

test('an older node counts until it is down, and not only until it is slow', () => {
  expect(greet(OLD_NODE, TIMEOUT)).toEqual({ rounds: GREETING_ROUNDS, reason: greet(OLD_NODE).reason });
  expect(greet(OLD_NODE, TIMEOUT, SILENCE)).toEqual({ rounds: 3 });
});

test('a member that times out is asked again, unless another one is at the minimum', () => {
  expect(greet(TIMEOUT, OLD_NODE)).toEqual(greet(OLD_NODE));
  expect(greet(TIMEOUT)).toEqual({ rounds: GREETING_ROUNDS });
  expect(greet({ ...TIMEOUT, identities: [running(MIN, MIN)] })).toEqual({ rounds: 1 });
  expect(greet({ late: [{ ...at('n4', 'd:1'), isMember: false }] })).toEqual({ rounds: 1 });
});
