/**
 * Makes each function on a command's path throw once, and checks that the reply tells the truth, that nothing stays held,
 * and that no node ends needlessly (docs/internals/containment.md#the-sweep).
 */
import { isDeepStrictEqual } from 'node:util';
import { isRedundant } from '../../support/process-cluster.js';
import { type Decoded, decodeReply, scalarsOf } from '../../support/redis-replies.js';
import { RedisSocket, request } from '../../support/redis-socket.js';
import { primaryOf } from '../ecc-scenario.js';
import type { Scenario } from '../harness.js';
import { type AgentReport, Agents } from './agents.js';
import type { SweptCase } from './cases.js';

/** One call that throws. `role` is a node, numbered like `SweptCase.at`. */
export interface Trial {
  readonly swept: SweptCase;
  readonly role: number;
  readonly site: string;
  readonly skips: number;
}

export type Ending = 'node ended' | 'result' | 'not applied' | 'unknown' | 'closed' | 'not reached';

export interface Verdict {
  readonly ending: Ending;
  readonly faults: readonly string[];
}

/** It exceeds all timeouts of a request, so only a lost reply takes this long. */
const PATIENCE_MS = 90_000;
const TRACES = 3;
const CLOSED = '-closed';
const SILENT = '-no reply';

const isError = (reply: Decoded | undefined): reply is string => typeof reply === 'string' && reply.startsWith('-');
const brief = (value: unknown): string =>
  JSON.stringify(value)
    .replace(/v{99,}/, 'v...')
    .slice(0, 200);

export class Sweep {
  private readonly scenario: Scenario;
  private readonly agents: Agents;
  /** The nodes by role, and the hash tags of `A` and `B`. */
  private roles: readonly string[] = [];
  private tags: readonly string[] = [];
  private serial = 0;

  constructor(scenario: Scenario) {
    this.scenario = scenario;
    this.agents = new Agents(scenario);
  }

  /** Waits until the cluster is healthy, and assigns the roles. */
  async settle(): Promise<void> {
    const { scenario } = this;
    await scenario.untilServing();
    const report = await scenario.until('the cluster is healthy', async () => {
      await scenario.cli(['cluster', 'quarantine', 'lift', '--all']);
      const status = await scenario.status('n1');
      return status !== undefined && (status.map === undefined || isRedundant(status)) && status;
    });
    const leader = await scenario.leader();
    this.roles = [leader, ...scenario.founders.filter((id) => id !== leader)];
    const candidates = Array.from({ length: 50 }, (_, i) => `{${i}}`);
    if (report.map === undefined) this.tags = candidates;
    else {
      const primaries = candidates.map((tag) => primaryOf(report, tag));
      const owners = [...new Set(primaries)];
      this.roles = [...owners, ...scenario.founders.filter((id) => !owners.includes(id))];
      this.tags = owners.map((id) => candidates[primaries.indexOf(id)]!);
    }
  }

  /** Returns the first and the last call of each site that every run of the case reaches. */
  async trialsOf(swept: SweptCase): Promise<readonly Trial[]> {
    const traces: (AgentReport | undefined)[][] = [];
    for (let run = 0; run <= TRACES; run++) {
      const { client, words } = await this.prepare(swept);
      await Promise.all(this.roles.map((id) => this.agents.order(id, { type: 'count' })));
      const reply = (await send(client, words(swept.commands))).at(-1);
      if (!isDeepStrictEqual(reply, swept.reply)) throw new Error(`${brief(swept.commands)} returns ${brief(reply)}`);
      await this.letNodesFinish();
      traces.push(await Promise.all(this.roles.map((id) => this.agents.order(id, { type: 'rest' }))));
      client.close();
    }
    // The first run opens links and loads scripts.
    const [, first = [], ...others] = traces;
    return first.flatMap((report, role) =>
      Object.entries(report?.calls ?? {}).flatMap(([site, count]) => {
        const calls = Math.min(count, ...others.map((trace) => trace[role]?.calls[site] ?? 0));
        return calls === 0 ? [] : [...new Set([0, calls - 1])].map((skips) => ({ swept, role, site, skips }));
      }),
    );
  }

  async run({ swept, role, site, skips }: Trial): Promise<Verdict> {
    const { scenario, agents, roles } = this;
    const { client, words } = await this.prepare(swept);
    await agents.order(roles[role]!, { type: 'throw', site, skips });
    const replies = await send(client, words(swept.commands));
    await this.letNodesFinish();
    const reports = await Promise.all(roles.map((id) => agents.order(id, { type: 'rest' })));
    const errors = reports.flatMap((report) => report?.errors ?? []);
    const ended = roles.filter((_, i) => reports[i]?.errors.some(({ scope }) => scope === 'node') ?? true);
    const faults = errors.flatMap(({ isPlanted, stack }) =>
      isPlanted ? [] : `a further error has followed: ${stack}`,
    );
    for (const id of ended) {
      if (id !== roles[role] || !site.endsWith('in a driver')) faults.push(`${id} has ended`);
      await scenario.node(id).exited;
      await scenario.start(id);
    }
    const [next] = replies.includes(SILENT) ? [0] : await send(client, words(['EXISTS A']));
    client.close();
    if (ended.length > 0 || errors.some(({ scope }) => scope !== 'request')) await this.settle();
    if (next === SILENT || next === 'QUEUED') faults.push(`the next command on the connection gets ${next}`);
    faults.push(...(await this.checkState(swept, replies, words)));
    const stack = reports[role] === undefined ? site : reports[role].stack;
    const context = `${brief(swept.commands.at(-1))} at ${swept.at}, call ${skips + 1} at ${role} of ${site}\n${stack}`;
    return {
      ending: stack === undefined ? 'not reached' : ended.length > 0 ? 'node ended' : endingOf(swept, replies),
      faults: faults.map((fault) => `${fault}: ${context}`),
    };
  }

  /** Returns the faults that another client finds in the keys. */
  private async checkState(swept: SweptCase, replies: readonly Decoded[], words: Words): Promise<readonly string[]> {
    const reply = replies.at(-1);
    if (reply === SILENT) return ['the command gets no reply'];
    const reader = await this.connect(2);
    // The command of a closed connection may still be running, so the reads are one step.
    const answers = await send(reader, words(['MULTI', ...swept.reads, 'EXEC', 'DEL A B A:0']));
    reader.close();
    const state = answers.at(-2);
    if (answers.flat().some(isError)) return [`the keys are unusable: ${brief(answers)}`];
    // After a failed MULTI, the commands run one by one.
    if (isError(replies[swept.commands.indexOf('MULTI')]) && reply !== CLOSED) return [];
    const [isBefore, isAfter] = [isDeepStrictEqual(state, swept.before), isDeepStrictEqual(state, swept.after)];
    const ending = endingOf(swept, replies);
    const isRight = isDeepStrictEqual(reply, swept.reply) && isAfter;
    const isTruthful = ending === 'result' ? isRight : isBefore || (ending !== 'not applied' && isAfter);
    return isTruthful ? [] : [`the reply ${brief(reply)} contradicts the state ${brief(state)}`];
  }

  private async prepare(swept: SweptCase): Promise<{ readonly client: RedisSocket; readonly words: Words }> {
    const names = { A: `${this.tags[0]}a${++this.serial}`, B: `${this.tags[1]}b${this.serial}` };
    const words: Words = (lines) =>
      lines.map((line) => line.split(' ').map((word) => word.replace(/^[AB]\b/, (key) => names[key as 'A' | 'B'])));
    const client = await this.connect(swept.at);
    const replies = await send(client, words([...swept.setup, swept.mode ?? 'PING']));
    if (replies.some(isError)) throw new Error(`the keys cannot be prepared: ${brief(replies)}`);
    await this.letNodesFinish();
    return { client, words };
  }

  /** Some work follows the reply, such as the applies of a transaction. Each round trip lets a node take a further step. */
  private async letNodesFinish(): Promise<void> {
    for (let round = 0; round < 2; round++)
      await Promise.all(this.roles.map((id) => this.agents.order(id, { type: 'continue' })));
  }

  private connect(role: number): Promise<RedisSocket> {
    return RedisSocket.open(this.scenario.planOf(this.roles[role]!).redis);
  }
}

/** Splits commands into words, with the keys of one trial. */
type Words = (lines: readonly string[]) => readonly (readonly string[])[];

/** Returns the replies, of which the last is `CLOSED` or `SILENT` if some are missing. */
async function send(client: RedisSocket, commands: readonly (readonly string[])[]): Promise<readonly Decoded[]> {
  const replies: Decoded[] = [];
  let isSilent = false;
  const timer = setTimeout(() => {
    isSilent = true;
    client.close();
  }, PATIENCE_MS);
  client.send(Buffer.concat(commands.map((words) => request(...words))));
  try {
    while (replies.length < commands.length) replies.push(decodeReply(await client.reply()));
  } catch {
    replies.push(isSilent ? SILENT : CLOSED);
  }
  clearTimeout(timer);
  return replies;
}

/** Any error that does not call the outcome unknown claims that the command has had no effect. */
function endingOf(swept: SweptCase, replies: readonly Decoded[]): Ending {
  const reply = replies.at(-1) ?? null;
  if (reply === CLOSED || reply === SILENT) return 'closed';
  const error = isDeepStrictEqual(reply, swept.reply) ? undefined : scalarsOf(reply).find(isError);
  if (error === undefined) return 'result';
  return /outcome unknown|may or may not/.test(error) ? 'unknown' : 'not applied';
}
