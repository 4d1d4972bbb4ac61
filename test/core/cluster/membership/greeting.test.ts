import { expect, test } from 'vitest';
import type { ErrorCode } from '../../../../src/base/errors.js';
import { MIN_CLUSTER_VERSION } from '../../../../src/base/features.js';
import type { NodeId } from '../../../../src/base/ids.js';
import { type GreetingAnswers, planGreeting, refuseUpgrade } from '../../../../src/core/cluster/membership/greeting.js';
import type { Founder, NodeIdentity } from '../../../../src/core/cluster/membership/node-identity.js';
import { CLUSTER, nodeIdentity } from '../some-members.js';

const at = (nodeId: string, controlAddress: string): Founder => ({ nodeId: nodeId as NodeId, controlAddress });
const running = (newestVersion: number, clusterVersion: number, more: Partial<NodeIdentity> = {}): NodeIdentity =>
  nodeIdentity('n2', { clusterId: CLUSTER, mode: 'raft', newestVersion, clusterVersion, ...more });
const refusing = (code: ErrorCode, isMember = true): GreetingAnswers['refusals'] => [
  { from: { ...at('n3', 'c:1'), isMember }, code, message: 'wrong secret' },
];

const [OLD, MIN] = [MIN_CLUSTER_VERSION - 1, MIN_CLUSTER_VERSION];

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
  expect(refuseUpgrade({ identities, refusals })).toBeUndefined();
});

test.each([
  ['an older release runs', [running(OLD, OLD)]],
  ['an older release runs beside an upgraded node', [running(MIN, MIN), running(OLD, OLD)]],
  ['the previous release is held back', [running(MIN, OLD)]],
])('a node names both ways out if %s', (_, identities) => {
  expect(refuseUpgrade({ identities, refusals: [] })).toMatch(
    /^n2 is running at .* either finish a rolling upgrade .* or stop all nodes and then start them with this release$/,
  );
});

test('a member that refuses the greeting may be old', () => {
  expect(refuseUpgrade({ identities: [], refusals: refusing('CONFIG_INVALID') })).toMatch(/^n3 at c:1 .*wrong secret/);
});

test.each([running(3, 3, { mode: 'ecc' }), running(OLD, OLD, { mode: 'ecc', isPersistOff: true })])(
  'the message says that a stop loses values that are only in memory',
  (identity) => expect(refuseUpgrade({ identities: [identity], refusals: [] })).toContain('loses the values'),
);
