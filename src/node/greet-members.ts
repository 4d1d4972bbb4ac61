/** Greets the members on behalf of a node whose data directory is old or empty (cluster/membership/greeting.ts). */
import { setTimeout } from 'node:timers/promises';
import type { ControlOptions } from '../actors/control/control-options.js';
import { MemberTable } from '../actors/control/membership/member-table.js';
import { HELLO_TIMEOUT_MS } from '../actors/control/ports.js';
import { DcacheError, UnsafeAddress } from '../base/errors.js';
import { FIRST_CLUSTER_VERSION } from '../core/cluster/cluster-version.js';
import {
  type Addressee,
  type GreetingAnswers,
  judgeGreeting,
  planGreeting,
} from '../core/cluster/membership/greeting.js';
import type { Member } from '../core/cluster/membership/members.js';
import type { NodeIdentity } from '../core/cluster/membership/node-identity.js';
import { decodeConfChange } from '../core/raft/conf-change.js';
import { helloOnce } from '../net/grpc/peer/peer-transport.js';
import type { Dialer } from '../net/security/dialer.js';
import type { OutdatedLog } from '../platform/disk/lmdb/read-log.js';

const ROUND_MS = 500;

/** Rejects with CONFIG_INVALID if the cluster runs below the minimum version. */
export async function greetMembers(control: ControlOptions, log: OutdatedLog, dialer: Dialer): Promise<void> {
  // Without a Raft id, the members do not record this release, and so do not raise their version because of it.
  const self: NodeIdentity = {
    ...control.nodeIdentity,
    raftId: 0,
    clusterId: log.identity?.clusterId ?? '',
    clusterVersion: FIRST_CLUSTER_VERSION,
  };
  const addressees = planGreeting(self.nodeId, membersIn(log), control.founders);
  const rounds: GreetingAnswers[] = [];
  for (;;) {
    rounds.push(await ask(addressees, self, dialer));
    const verdict = judgeGreeting(rounds);
    if (verdict.type === 'start') return;
    if (verdict.type === 'exit')
      throw new DcacheError('CONFIG_INVALID', `${verdict.reason}. The data directory is unchanged`);
    await setTimeout(ROUND_MS);
  }
}

function membersIn({ snapshot, entries }: OutdatedLog): readonly Member[] {
  const members = new MemberTable();
  members.restore(snapshot);
  for (const entry of entries) {
    const change = entry.type === 'normal' ? undefined : decodeConfChange(entry.data);
    if (change === undefined) members.onEntry(entry);
    else members.onMembershipChange(change);
  }
  return members.list;
}

async function ask(addressees: readonly Addressee[], self: NodeIdentity, dialer: Dialer): Promise<GreetingAnswers> {
  const identities: NodeIdentity[] = [];
  const refusals: GreetingAnswers['refusals'][number][] = [];
  const late: Addressee[] = [];
  await Promise.all(
    addressees.map(async (from) => {
      try {
        identities.push(await helloOnce(from.controlAddress, self, dialer, HELLO_TIMEOUT_MS));
      } catch (error) {
        if (!(error instanceof DcacheError)) throw error;
        const { code, message } = error;
        const isDown = error instanceof UnsafeAddress ? error.isMute : code === 'UNREACHABLE';
        if (code === 'DEADLINE_EXCEEDED') late.push(from);
        else if (!isDown) refusals.push({ from, code, message });
      }
    }),
  );
  return { identities, refusals, late };
}
