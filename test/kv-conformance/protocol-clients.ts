/** Holds the clients of one protocol through all states of a cluster. */
import { beforeEach } from 'vitest';
import { bufferCodec, stringCodec } from '../../src/index.js';
import { asLibrary, asRedis, type SuiteSizes, type KvContext } from './context.js';
import type { KvClient } from './kv-client.js';
import type { NodeAddresses, Protocol } from './protocols.js';

export class ProtocolClients {
  readonly name: string;
  private readonly protocol: Protocol;
  private nodes: readonly NodeAddresses[] = [];
  private clients: { readonly text: KvClient; readonly bytes: KvClient<Buffer> } | undefined;
  private singleNodeClients: readonly KvClient[] = [];

  constructor(protocol: Protocol) {
    this.name = protocol.name;
    this.protocol = protocol;
  }

  get text(): KvClient {
    return this.connected.text;
  }

  get bytes(): KvClient<Buffer> {
    return this.connected.bytes;
  }

  /** If a client knows only one node, the two clients use different nodes. */
  connect(nodes: readonly NodeAddresses[]): void {
    const { protocol } = this;
    this.nodes = nodes;
    this.clients = {
      text: protocol.connect(nodes, stringCodec),
      bytes: protocol.connect([...nodes].reverse(), bufferCodec),
    };
  }

  /** @param nodes The remaining nodes. Clients that know all nodes have to discover the failure themselves. */
  async continueWith(nodes: readonly NodeAddresses[]): Promise<void> {
    this.nodes = nodes;
    await this.closeSingleNodeClients();
    if (this.protocol.knowsAllNodes) return;
    await this.close();
    this.connect(nodes);
  }

  async close(): Promise<void> {
    await this.closeSingleNodeClients();
    await this.clients?.text.close();
    await this.clients?.bytes.close();
  }

  contextOf(sizes: SuiteSizes): KvContext {
    return {
      endpoints: () => this.nodes.map(({ client }) => client),
      client: () => this.text,
      bytes: () => this.bytes,
      library: () => asLibrary(this.text),
      redis: () => asRedis(this.text),
      singleNodeClients: () => {
        this.singleNodeClients = this.nodes.map((node) => this.protocol.connect([node], stringCodec));
        return this.singleNodeClients;
      },
      ...sizes,
    };
  }

  skips(name: string): boolean {
    return this.protocol.leftOut[name] !== undefined;
  }

  /** Registers the hooks for the enclosing group of tests. */
  skipUnsupported(): void {
    beforeEach(({ task, skip }) => skip(this.skips(task.name), this.protocol.leftOut[task.name]));
  }

  private get connected(): { readonly text: KvClient; readonly bytes: KvClient<Buffer> } {
    if (this.clients === undefined) throw new Error('the cluster has not been started');
    return this.clients;
  }

  private async closeSingleNodeClients(): Promise<void> {
    await Promise.all(this.singleNodeClients.map((client) => client.close()));
    this.singleNodeClients = [];
  }
}
