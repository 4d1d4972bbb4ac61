import type { LookupAddress } from 'node:dns';
import { expect, test } from 'vitest';
import { addressesIn, HostNames } from '../../../src/net/link/host-names.js';

const at = (address: string): readonly LookupAddress[] => [{ address, family: 4 }];

/** A name server whose answers the test gives. */
function nameServer(): {
  readonly lookups: string[];
  readonly lookUp: (host: string) => Promise<readonly LookupAddress[]>;
  answer(addresses: readonly LookupAddress[] | Error): void;
} {
  const lookups: string[] = [];
  let settle: (answer: readonly LookupAddress[] | Error) => void = () => undefined;
  return {
    lookups,
    lookUp: (host) => {
      lookups.push(host);
      return new Promise((resolve, reject) => {
        settle = (answer) => (answer instanceof Error ? reject(answer) : resolve(answer));
      });
    },
    answer: (answer) => settle(answer),
  };
}

test('concurrent lookups of a name share one query', async () => {
  const server = nameServer();
  const names = new HostNames(server.lookUp);
  const answers = [names.resolve('two'), names.resolve('two')];
  server.answer(at('10.0.0.2'));
  expect(await Promise.all(answers)).toEqual([at('10.0.0.2'), at('10.0.0.2')]);
  expect(server.lookups).toEqual(['two']);
});

test('while there is no new answer, the last one is used', async () => {
  const server = nameServer();
  const names = new HostNames(server.lookUp, 1);
  const first = names.resolve('two');
  server.answer(at('10.0.0.2'));
  await first;
  expect(await names.resolve('two')).toEqual(at('10.0.0.2'));
  expect(await names.resolve('two')).toEqual(at('10.0.0.2'));
  expect(server.lookups).toEqual(['two', 'two']);
  const refused = names.resolve('two');
  server.answer(new Error('SERVFAIL'));
  expect(await refused).toEqual(at('10.0.0.2'));
  const moved = names.resolve('two');
  server.answer(at('10.0.0.3'));
  expect(await moved).toEqual(at('10.0.0.3'));
});

test("a name that has never resolved fails with the system's error", async () => {
  const server = nameServer();
  const refused = new HostNames(server.lookUp).resolve('two');
  server.answer(new Error('ENOTFOUND'));
  await expect(refused).rejects.toThrow('ENOTFOUND');
});

test('a hosts file is read as the system reads it', () => {
  const file = '# two\n127.0.0.1 localhost\n10.0.0.2\tTwo two.dc # three\n::2 two\nnonsense two\n';
  const both = [...at('10.0.0.2'), { address: '::2', family: 6 }];
  expect([addressesIn(file, 'two'), addressesIn(file, 'two.dc')]).toEqual([both, at('10.0.0.2')]);
  expect(addressesIn(file, 'three')).toEqual([]);
});
