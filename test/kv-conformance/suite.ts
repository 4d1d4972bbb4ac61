/**
 * The Kv conformance suite checks the replies of every mode and cluster size, over each protocol, with all nodes up and
 * with nodes down. A cluster progresses from healthy to the maximum number of failures that it tolerates. Nodes do not
 * restart in this suite.
 */
import { afterAll, beforeAll, describe } from 'vitest';
import { badInput } from './bad-input.js';
import { computedValues } from './computed-values.js';
import { ALL, REDUCED_SIZES, type ClusterUnderTest, type KvContext } from './context.js';
import { EarlierValues, earlierValues } from './earlier-values.js';
import { hashes } from './hashes.js';
import { lifetimes } from './lifetimes.js';
import { manyKeys } from './many-keys.js';
import { numbersAndAppends } from './numbers-and-appends.js';
import { ProtocolClients } from './protocol-clients.js';
import { PROTOCOLS, type Protocol } from './protocols.js';
import { transactions } from './transactions.js';
import { values } from './values.js';
import { wire } from './wire.js';

export interface Conformance {
  /** How many nodes are lost, one after the other. */
  readonly losses?: number;
  /** The default is all protocols. */
  readonly protocols?: readonly Protocol[];
  /**
   * The protocols that are tested up to and beyond the limits on a healthy cluster. The others, and all of them with
   * nodes down, use the sizes of LESS.
   */
  readonly upToLimits?: readonly Protocol[];
}

/** @param start starts the cluster under test; it serves when the promise resolves. */
export function describeKv(
  name: string,
  start: () => Promise<ClusterUnderTest>,
  { losses = 0, protocols = PROTOCOLS, upToLimits = [] }: Conformance = {},
): void {
  describe(`Kv on ${name}`, () => {
    const clientsByProtocol = protocols.map((protocol) => new ProtocolClients(protocol));
    let cluster: ClusterUnderTest | undefined;

    beforeAll(async () => {
      cluster = await start();
      for (const nodeIdentity of clientsByProtocol) nodeIdentity.connect(cluster.nodes);
    });

    afterAll(async () => {
      await Promise.all(clientsByProtocol.map((nodeIdentity) => nodeIdentity.close()));
      await cluster?.stop();
    });

    describe('with all nodes up', () => {
      for (const nodeIdentity of clientsByProtocol) {
        describe(`over ${nodeIdentity.name}`, () => {
          nodeIdentity.skipUnsupported();
          const isUpToLimits = upToLimits.some(({ name }) => name === nodeIdentity.name);
          const context = nodeIdentity.contextOf(isUpToLimits ? ALL : REDUCED_SIZES);
          requests(context);
          if (!nodeIdentity.skips('hashes')) describe('hashes', () => hashes(context));
          if (!nodeIdentity.skips('transactions')) describe('transactions', () => transactions(context));
          if (!nodeIdentity.skips('values in the making')) {
            describe('values that are being computed', () => computedValues(context));
          }
          if (!isUpToLimits) return;
          // Invalid requests are refused before availability matters.
          if (!nodeIdentity.skips('bad input')) describe('bad input', () => badInput(context));
          if (!nodeIdentity.skips('on the wire')) describe('on the wire', () => wire(context));
        });
      }
    });
    for (let down = 1; down <= losses; down++) {
      describe(`with ${down} of its nodes down`, () => {
        const before = new Map(clientsByProtocol.map((nodeIdentity) => [nodeIdentity, new EarlierValues()]));
        beforeAll(async () => {
          for (const [{ text, bytes }, values] of before) await values.set(text, bytes);
          const left = (await cluster?.loseNode()) ?? [];
          for (const nodeIdentity of clientsByProtocol) await nodeIdentity.continueWith(left);
        });
        // This runs for all of them first, because the requests flush.
        for (const [nodeIdentity, values] of before) {
          describe(`existing data, over ${nodeIdentity.name}`, () => {
            nodeIdentity.skipUnsupported();
            earlierValues(nodeIdentity.contextOf(REDUCED_SIZES), values);
          });
        }
        for (const nodeIdentity of clientsByProtocol) {
          describe(`over ${nodeIdentity.name}`, () => {
            nodeIdentity.skipUnsupported();
            const context = nodeIdentity.contextOf(REDUCED_SIZES);
            requests(context);
            if (!nodeIdentity.skips('hashes')) describe('hashes', () => hashes(context));
          });
        }
      });
    }
  });
}

function requests(context: KvContext): void {
  describe('values', () => values(context));
  describe('TTLs', () => lifetimes(context));
  describe('numbers and appends', () => numbersAndAppends(context));
  describe('many keys', () => manyKeys(context));
}
