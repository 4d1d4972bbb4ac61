import { expect, onTestFinished, test } from 'vitest';
import { NEWER_COMMANDS } from '../../../redis-clients/scripts/newer-commands.js';
import { FakeRedisPort } from '../../../support/fake-redis-port.js';
import { EmptyCache } from '../../scripts/empty-cache.js';

test.each(['digests', 'conditional writes'] as const)(
  '%s have the replies of Redis 8 on a single store',
  async (name) => {
    const cache = new EmptyCache();
    const port = await FakeRedisPort.open((request) => Promise.resolve(cache.answer(request)));
    onTestFinished(() => port.close());
    const client = await port.connect();
    for (const [command, expected] of NEWER_COMMANDS[name] ?? expect.fail(`there is no script ${name}`)) {
      const reply = await client.ask(...String(command).split(' '));
      expect(reply.trimEnd().replaceAll('\r\n', ' '), String(command)).toBe(String(expected).replace('~', ''));
    }
  },
);
