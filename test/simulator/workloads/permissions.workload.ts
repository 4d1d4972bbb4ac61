/**
 * Changes the role, the key prefixes and the passwords of a user, while clients log in as that user. A node must apply
 * the users that it knows (user-checker.ts) to every request at once, also on open connections, and a refused write has
 * no effect. The clients of the other workloads act as the default user, who may do everything.
 */
import { fromLatin1, toLatin1 } from '../../../src/base/bytes.js';
import { asDcacheError } from '../../../src/base/errors.js';
import type { Prng } from '../../../src/base/prng.js';
import { DEFAULT_USER, ROLES, type User, type UserChange } from '../../../src/core/cluster/users/users.js';
import { ALWAYS, type KvRequest, NO_EXPIRY } from '../../../src/protocol/requests.js';
import { AuthContext, UNAUTHENTICATED_IDENTITY } from '../../../src/service/access.js';
import type { Words } from '../../redis-clients/differential/workload.js';
import { decodeReply, scalarsOf } from '../../support/redis-replies.js';
import { atLeader, reportDefect, type Step } from '../administrator.js';
import type { SimNode } from '../node.js';
import { runOn } from '../queues/queue-node.js';
import { NO_REPLY, outcomeOf } from '../redis/redis-client.js';
import { hashOf, passwordsOf } from '../sim-logins.js';
import type { WorkloadRun } from './workload-run.js';
import type { Workload } from './workload.js';

const NAME = 'guest';
const PREFIXES = ['left:', 'right:'];
const PASSWORDS = ['first', 'second', 'third'];
const TIMEOUT_MS = 1_000;

/** One request of a client that has logged in. */
interface Attempt {
  readonly key: string;
  readonly isWrite: boolean;
}

/** Returns whether the request was allowed, or undefined if that is unknown, and the keys that a listing has shown. */
type Send = (attempt: Attempt) => Promise<readonly [isAllowed: boolean | undefined, listed?: readonly string[]]>;

/** Logs in, and returns whether that has succeeded, or undefined if that is unknown. */
type Connect = (
  run: WorkloadRun,
  node: SimNode,
  password: string,
) => Promise<readonly [boolean | undefined, Send, () => void]>;

export const PERMISSIONS: Workload = {
  name: 'permissions',
  cannotBear: ['changes of the default user'],
  covers: [],
  prepare: (parameters) => ({ ...parameters, workload: { ...parameters.workload, enforcesUsers: true } }),
  start(run) {
    const { world, prng } = run;
    const change = (step: Step): Promise<boolean> =>
      atLeader(world, step).then(
        () => true,
        (error: unknown) => reportDefect(world, error),
      );
    let hasDefault = false;
    run.loop(async () => {
      const open = { name: DEFAULT_USER, role: 'admin', password: { type: 'none' } } as const;
      hasDefault ||= await change((control) => control.changeUser(open));
      if (!hasDefault) return;
      const guest = prng.chance(1, 8) ? undefined : drawChange(prng);
      await change((control) => (guest ? control.changeUser(guest) : control.removeUser(NAME)));
    }, 500);

    const [written, refused] = [[] as string[], [] as string[]];
    for (const connect of [overRedis, overService])
      run.loop(() => session(run, connect, written, refused), 2 * run.thinkMs);
    return async () => {
      const client = run.redisClient();
      const replies = await run.insist(client, [['PING'], ...refused.map((key) => ['EXISTS', key])]);
      for (const [i, key] of refused.entries())
        if (replies[i + 1] !== ':0\r\n') run.fail('a refused write has no effect', key);
      await run.insist(client, [['PING'], ...written.map((key) => ['DEL', key])]);
    };
  },
};

function drawChange(prng: Prng): UserChange {
  const password = { type: prng.pick(['replace', 'add'] as const), hash: hashOf(prng.pick(PASSWORDS)) };
  return {
    name: NAME,
    role: prng.pick(ROLES),
    prefixes: PREFIXES.filter(() => prng.chance(1, 2)).map(fromLatin1),
    ...(prng.chance(2, 3) && { password }),
  };
}

function maySee({ prefixes }: User, key: string): boolean {
  return prefixes.length === 0 || prefixes.some((prefix) => key.startsWith(toLatin1(prefix)));
}

async function session(run: WorkloadRun, connect: Connect, written: string[], refused: string[]): Promise<void> {
  const { world, prng, fail } = run;
  const node = prng.pick(world.nodes);
  const { proc } = node;
  const access = proc?.parts.service.access;
  if (access?.userOf(DEFAULT_USER) === undefined) return;
  let hasChanged = false;
  const stopListening = access.listen(() => (hasChanged = true));
  const isUnchanged = (): boolean => !hasChanged && node.proc === proc;
  const userOf = (): User | undefined => access.userOf(NAME);
  const password = prng.pick([...passwordsOf(userOf()), prng.pick(PASSWORDS)]);
  const isValid = (): boolean => passwordsOf(userOf()).includes(password);
  const [isLoggedIn, send, close] = await connect(run, node, password);
  if (isLoggedIn === !isValid() && isUnchanged()) fail('only a valid password logs in', `${password} at ${node.host}`);
  for (let left = isLoggedIn === true ? prng.between(1, 20) : 0; left > 0 && !run.isHealed; left--) {
    await run.pause(prng.between(1, run.thinkMs));
    const attempt = { key: `${prng.pick(PREFIXES)}${written.length}`, isWrite: prng.chance(1, 2) };
    written.push(attempt.key);
    hasChanged = false;
    const [isAllowed, listed = []] = await send(attempt);
    if (isAllowed === undefined) break;
    if (!isUnchanged()) continue;
    const user = isValid() ? userOf() : undefined;
    const isPermitted = user !== undefined && maySee(user, attempt.key) && (user.role !== 'read' || !attempt.isWrite);
    if (isAllowed !== isPermitted)
      fail(
        'a request is allowed exactly if its user may send it',
        `${JSON.stringify(attempt)} at ${node.host}: ${isAllowed}`,
      );
    for (const key of listed) if (user === undefined || !maySee(user, key)) fail('a user sees only its own keys', key);
    if (isAllowed) continue;
    refused.push(attempt.key);
    world.reach.count('commands refused for lack of permission');
  }
  stopListening();
  close();
}

const overRedis: Connect = async (run, node, password) => {
  const client = run.redisClient({ node });
  const verdictOf = (reply: string): boolean | undefined =>
    outcomeOf(reply) === 'done' ? !/^-(NOPERM|NOAUTH|WRONGPASS)/.test(reply) : undefined;
  const send: Send = async ({ key, isWrite }) => {
    // A new connection would belong to the default user.
    if (!client.isConnected) return [undefined];
    const writes: readonly Words[] = [
      ['SET', key, 'value'],
      ['RPUSH', key, 'element'],
      ['MSET', key, 'value', `${key}.`, 'value'],
    ];
    const command = run.prng.pick(
      isWrite
        ? writes
        : [
            ['GET', key],
            ['EXISTS', key, `${key}.`],
          ],
    );
    const [reply = NO_REPLY, page = NO_REPLY] = await client.send([command, ['SCAN', '0', 'COUNT', '20']]);
    return [verdictOf(reply), scalarsOf(decodeReply(page)).slice(1).map(String)];
  };
  return [verdictOf(await client.ask('AUTH', NAME, password)), send, () => client.close()];
};

/** Calls the RPC server as the gRPC listener does. */
const overService: Connect = async (run, { proc }, password) => {
  if (proc === undefined) return [undefined, () => Promise.resolve([undefined]), () => undefined];
  const { service } = proc.parts;
  const context = new AuthContext(service.access, { identity: UNAUTHENTICATED_IDENTITY, from: 'client' });
  const verdictOf = (work: () => Promise<unknown>): Promise<boolean | undefined> =>
    runOn(proc.dataThread, () =>
      work().then(
        () => true,
        (error: unknown) =>
          ['NOT_ALLOWED', 'NOT_AUTHENTICATED'].includes(asDcacheError(error).code) ? false : undefined,
      ),
    );
  const send: Send = async ({ key: name, isWrite }) => {
    const key = fromLatin1(name);
    const part = isWrite
      ? ({ type: 'set', key, value: key, lifetime: NO_EXPIRY, condition: ALWAYS, returnOld: false } as const)
      : ({ type: 'get', key } as const);
    const request = run.prng.pick<KvRequest>([part, { type: 'transaction', key, unchanged: [], requests: [part] }]);
    return [await verdictOf(() => service.execute(context, request, TIMEOUT_MS, false))];
  };
  return [await verdictOf(() => context.logIn(NAME, password)), send, () => context.logOut()];
};
