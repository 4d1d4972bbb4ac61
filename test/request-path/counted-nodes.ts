/**
 * Runs three nodes in this process and counts the functions that they enter (marked-build.ts). Functions called from
 * timers are excluded, because they belong to no request.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { median } from '../../src/bench/measure/statistics.js';
import type * as StartNode from '../../src/node/start-node.js';
import type { NodeOptions } from '../../src/node/node-options.js';
import { freePorts } from '../support/free-ports.js';
import { markBuild, type MarkedBuild } from './marked-build.js';

const NODES = ['n1', 'n2', 'n3'];

declare global {
  var onEntered: ((number: number) => void) | undefined;
}

export interface Way {
  readonly calls: number;
  /** Of each its name, and its functions with their calls. */
  readonly files: readonly string[];
}

export class CountedNodes {
  endpoints: readonly string[] = [];
  /** Where plain clients of Redis connect. */
  redis: readonly string[] = [];
  private readonly build: MarkedBuild = markBuild();
  private readonly folder = mkdtempSync(join(tmpdir(), 'dcache-path-'));
  private readonly timers = { setTimeout, setInterval };
  private nodes: readonly StartNode.StartedNode[] = [];
  private counts = new Uint32Array(this.build.functions.length);
  private isTimers = false;

  async start(options: NodeOptions): Promise<void> {
    this.leaveOutTimers();
    globalThis.onEntered = (number) => {
      if (!this.isTimers) this.counts[number] = (this.counts[number] ?? 0) + 1;
    };
    const entry = pathToFileURL(join(this.build.folder, 'dist/node/start-node.js')).href;
    const { startNode } = (await import(entry)) as typeof StartNode;
    const ports = await freePorts(4 * NODES.length);
    const address = (node: number, door: number): string => `127.0.0.1:${ports[4 * node + door]}`;
    const peers = NODES.map((id, i) => `${id}=${address(i, 0)}`);
    this.endpoints = NODES.map((_, i) => address(i, 1));
    this.redis = NODES.map((_, i) => address(i, 2));
    const start = (id: string, i: number): Promise<StartNode.StartedNode> =>
      startNode(
        {
          id,
          mode: 'ecc',
          k: 2,
          m: 1,
          peers,
          controlListen: address(i, 0),
          listen: address(i, 1),
          redisListen: address(i, 2),
          dataListen: address(i, 3),
          redisClusterListen: 'off',
          httpListen: 'off',
          sentinelListen: 'off',
          dataDir: join(this.folder, id),
          logLevel: 'error',
          ...options,
        },
        { onView: () => undefined, onObstacle: () => undefined, onFailure: () => undefined },
        'dcache',
      );
    this.nodes = await Promise.all(NODES.map(start));
  }

  /**
   * What one request enters, where `work` makes `requests` of them. Of each function the median of the rounds counts: on a busy machine heartbeats
   * fall into some. Functions that less than every second request enters are not its own.
   */
  async record(rounds: number, requests: number, work: () => Promise<unknown>): Promise<Way> {
    const all: Uint32Array[] = [];
    while (all.length < rounds) {
      this.counts.fill(0);
      await work();
      all.push(this.counts.slice());
    }
    const usual = this.counts.map((_, number) => median(all.map((counts) => counts[number] ?? 0)));
    const often = [...usual.entries()].filter(([, count]) => count >= requests / 2);
    const files = new Map<string, string>();
    for (const [number, count] of often) {
      const { file = '', name = '' } = this.build.functions[number] ?? {};
      files.set(file, `${files.get(file) ?? `${file}:`} ${name} ${Math.round(count / requests)}`);
    }
    return { calls: often.reduce((sum, [, count]) => sum + count, 0) / requests, files: [...files.values()].sort() };
  }

  async stop(): Promise<void> {
    await Promise.all(this.nodes.map(({ node }) => node.stop()));
    await Promise.all(this.nodes.map(({ closeLog }) => closeLog()));
    globalThis.onEntered = undefined;
    Object.assign(globalThis, this.timers);
    rmSync(this.folder, { recursive: true, force: true });
  }

  private leaveOutTimers(): void {
    const quiet =
      (start: typeof setTimeout) =>
      (task: (...args: unknown[]) => void, ms?: number, ...args: unknown[]) =>
        start(() => {
          this.isTimers = true;
          try {
            task(...args);
          } finally {
            this.isTimers = false;
          }
        }, ms);
    Object.assign(globalThis, {
      setTimeout: quiet(this.timers.setTimeout),
      setInterval: quiet(this.timers.setInterval as typeof setTimeout),
    });
  }
}
