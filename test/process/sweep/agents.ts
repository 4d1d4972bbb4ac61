/** Gives orders to the agents in the nodes of a scenario (agent.cjs). */
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { ErrorScope } from '../../../src/service/containment/internal-errors.js';
import type { Scenario } from '../harness.js';

export const WITH_AGENT = { execArgv: ['--require', join(import.meta.dirname, 'agent.cjs')] };

export type Order =
  | { readonly type: 'count' | 'continue' | 'rest' }
  | { readonly type: 'throw'; readonly site: string; readonly skips: number };

export interface AgentReport {
  readonly calls: Readonly<Record<string, number>>;
  /** The stack of the planted error, if it has been thrown. */
  readonly stack?: string;
  readonly errors: readonly { readonly scope: ErrorScope; readonly isPlanted: boolean; readonly stack: string }[];
}

export class Agents {
  private readonly scenario: Scenario;
  private readonly byPid = new Map<number, { readonly socket: Socket; readonly lines: AsyncIterator<string> }>();

  constructor(scenario: Scenario) {
    this.scenario = scenario;
  }

  /** Resolves with what has happened since the node's last order, or with undefined if its process has ended. */
  async order(id: string, order: Order): Promise<AgentReport | undefined> {
    const { pid } = this.scenario.node(id);
    let agent = this.byPid.get(pid);
    if (agent === undefined) {
      const socket = connect(join(this.scenario.folder, `agent-${pid}`));
      const lines = createInterface({ input: socket });
      socket.on('close', () => lines.close());
      this.byPid.set(pid, (agent = { socket, lines: lines[Symbol.asyncIterator]() }));
    }
    agent.socket.write(`${JSON.stringify(order)}\n`);
    const line = await agent.lines.next().catch(() => undefined);
    return line?.done === false ? (JSON.parse(line.value) as AgentReport) : undefined;
  }
}
