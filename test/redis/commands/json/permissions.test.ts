/** Tests that the key prefixes of a user apply to every key of a JSON command. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { FakeRedisPort } from '../../../support/fake-redis-port.js';

test("a command that names another user's key never reaches the store", async () => {
  const store = vi.fn();
  const port = await FakeRedisPort.open(store);
  onTestFinished(() => port.close());
  port.cache.service.access.setUsers([
    { name: 'default', role: 'write', prefixes: [Buffer.from('a')], passwords: [], needsNoPassword: true },
  ]);
  const client = await port.connect();
  for (const line of 'GET b;GET b a;SET b $ 1;SET b a 1;DEL b;MGET a b $;MSET a $ 1 b $ 1;DEBUG MEMORY b'.split(';'))
    expect(await client.ask(...`JSON.${line}`.split(' ')), line).toMatch(/^-NOPERM .*"b"/);
  expect(store).not.toHaveBeenCalled();
});
