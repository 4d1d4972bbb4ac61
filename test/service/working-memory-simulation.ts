/**
 * Sends requests of random sizes through the stages of three nodes' working memory, in virtual time, and checks I68. Some
 * clients stall, some attempts outgrow their claims, and some requests exceed the budget.
 */
import { type Claim, type Stage, STAGES, WorkingMemory } from '../../src/service/working-memory.js';
import { LIMITS } from '../../src/base/limits.js';
import { Prng } from '../../src/base/prng.js';
import { VirtualScheduler } from '../support/virtual-scheduler.js';

const LIMIT_BYTES = 1_000;
const PARKED_BYTES = 100;
const NODES = 3;
const REQUESTS = 120;
const OWNERS = 20;
/** Enough for every request to stall once, one after another. */
const DURATION_MS = REQUESTS * 2 * LIMITS.stalledClientMs;

interface SimulatedNode {
  readonly memory: WorkingMemory;
  readonly claims: Claim[];
}

class Stalled extends Error {}

export class WorkingMemorySimulation {
  readonly counts = { answered: 0, dropped: 0, waits: 0, restarts: 0 };
  private readonly scheduler = new VirtualScheduler();
  private readonly prng: Prng;
  private readonly nodes: readonly SimulatedNode[];
  private readonly owners = Array.from({ length: OWNERS }, () => ({}));
  /** The stalled requests that have not been dropped, because they delay no other. */
  private readonly stalled = new Set<readonly Claim[]>();
  private violation: string | undefined;

  constructor(seed: number) {
    const { scheduler } = this;
    this.prng = new Prng(seed);
    this.nodes = Array.from({ length: NODES }, () => ({
      memory: new WorkingMemory({ scheduler, limitBytes: LIMIT_BYTES, clientBufferBytes: PARKED_BYTES }),
      claims: [],
    }));
  }

  /** Rejects with the invariant that was broken. */
  async run(): Promise<void> {
    const { counts, nodes, stalled } = this;
    for (let i = 0; i < REQUESTS; i++) void this.request();
    await this.scheduler.advance(DURATION_MS);
    if (this.violation !== undefined) throw new Error(this.violation);
    const waiting = REQUESTS - counts.answered - counts.dropped - stalled.size;
    if (waiting > 0) throw new Error(`I68: ${waiting} requests wait forever`);
    const heldBytes = sumOf([...stalled].flat().map((claim) => (claim.parked ?? claim).bytes));
    if (sumOf(nodes.map(({ memory }) => memory.usedBytes)) !== heldBytes) throw new Error('I68: bytes have leaked');
  }

  private async request(): Promise<void> {
    const [entryNode, owner] = [this.pick(this.nodes), this.pick(this.nodes)];
    const client = this.pick(this.owners);
    const held: [SimulatedNode, Claim][] = [];
    const open = (node: SimulatedNode, stage: Stage): Claim => {
      const claim = node.memory.open(stage, client);
      node.claims.push(claim);
      held.push([node, claim]);
      return claim;
    };
    await this.sleep(2_000);
    try {
      const input = open(entryNode, 'input');
      for (let reads = 1 + this.below(4); reads > 0; reads--) {
        await this.grow(entryNode, input, input.bytes + this.size());
        await this.awaitClient(entryNode, input, [input]);
      }
      entryNode.memory.awaitClient(input, undefined);
      const reply = open(entryNode, 'reply');
      await this.grow(entryNode, reply, this.size());
      if (owner !== entryNode) await this.grow(owner, open(owner, 'program'), this.size());
      await this.execute(owner, open(owner, 'execution'));
      if (owner !== entryNode) await this.grow(entryNode, open(entryNode, 'download'), this.size());
      for (const [node, claim] of held) if (claim !== reply) node.memory.release(claim);
      await this.awaitClient(entryNode, reply, [reply]);
      this.counts.answered++;
    } catch (error) {
      if (!(error instanceof Stalled)) throw error;
      this.counts.dropped++;
    }
    for (const [node, claim] of held) node.memory.release(claim);
  }

  private async execute(node: SimulatedNode, claim: Claim): Promise<void> {
    const neededBytes = this.size();
    for (let bytes = 50; ; this.counts.restarts++) {
      await this.grow(node, claim, bytes);
      do {
        await this.sleep(20);
        if (bytes >= neededBytes) return node.memory.release(claim);
        bytes += 100;
      } while (node.memory.tryGrow(claim, bytes) && this.check(node));
      node.memory.release(claim);
      bytes *= 2;
    }
  }

  private async grow(node: SimulatedNode, claim: Claim, bytes: number): Promise<void> {
    const granted = node.memory.untilGrown(claim, bytes);
    if (claim.bytes < bytes) this.counts.waits++;
    await granted;
    this.check(node);
    await this.sleep(20);
  }

  /** Rejects if the client stalls and is dropped. */
  private awaitClient({ memory }: SimulatedNode, claim: Claim, held: readonly Claim[]): Promise<void> {
    const stalls = this.below(20) === 0;
    return new Promise((resolve, reject) => {
      const onStalled = (): void => {
        if (!this.stalled.delete(held)) this.violation ??= 'I68 f: a client was dropped while it waited for the node';
        reject(new Stalled());
      };
      memory.awaitClient(claim, { address: '', onStalled, transferredBytes: () => 0 });
      if (stalls) this.stalled.add(held);
      else void this.sleep(100).then(resolve);
    });
  }

  private check({ claims }: SimulatedNode): true {
    const counted = STAGES.map((stage) => countedBytes(claims.filter((claim) => claim.stage === stage)));
    // Only the stages that wait for clients have a reserve for small requests.
    const shares = STAGES.map((stage) => (stage === 'input' || stage === 'reply' ? 3 / 4 : 1 / 2));
    if (counted.some((bytes, i) => bytes > shares[i]! * LIMIT_BYTES))
      this.violation ??= 'I68 a: a stage exceeds its share';
    if (countedBytes(claims.flatMap(({ parked }) => parked ?? [])) > PARKED_BYTES)
      this.violation ??= 'I68 f: the parked claims exceed their budget';
    if (sumOf(counted) > LIMIT_BYTES) this.violation ??= 'I68 a: the claims exceed the budget';
    return true;
  }

  private size(): number {
    return 1 + this.below(this.below(15) === 0 ? 2 * LIMIT_BYTES : LIMIT_BYTES / 8);
  }

  private below(bound: number): number {
    return this.prng.uint32() % bound;
  }

  private pick<Item>(items: readonly Item[]): Item {
    return items[this.below(items.length)]!;
  }

  private sleep(maxMs: number): Promise<void> {
    return new Promise((resolve) => this.scheduler.after(this.below(maxMs), resolve));
  }
}

function sumOf(numbers: readonly number[]): number {
  return numbers.reduce((sum, each) => sum + each, 0);
}

function countedBytes(claims: readonly Claim[]): number {
  const sizes = claims.map(({ bytes }) => bytes);
  return sumOf(sizes) - Math.max(0, ...sizes);
}
