import { expect, onTestFinished, test } from 'vitest';
import { LIMITS } from '../../../src/base/limits.js';
import { SILENT } from '../../../src/base/progress-bar.js';
import { DEFAULT_DESTINATION, SourceCheck } from '../../../src/transfer/migrate/check.js';
import { parseRedisAddress } from '../../../src/transfer/redis-source/address.js';
import { RedisSource } from '../../../src/transfer/redis-source/redis-source.js';
import { FakeRedis } from '../../support/fake-redis.js';

test.each([[['MEMORY', 'JSON.DEBUG']], [['JSON.DEBUG']]])(
  'a document above the size limit is named without being read, if the source has %j',
  async (known) => {
    const redis = await FakeRedis.open({ fits: { type: 'ReJSON-RL' }, large: { type: 'ReJSON-RL' } });
    onTestFinished(() => redis.close());
    redis.answer = (name, [, key]) =>
      known.includes(name) ? `:${LIMITS.maxAssembledBytes + (key === 'large' ? 1 : -1_000)}\r\n` : undefined;
    const source = await RedisSource.open(parseRedisAddress(`redis://127.0.0.1:${redis.port}`), 5_000);
    const { problems } = await new SourceCheck().run(source, DEFAULT_DESTINATION, SILENT).finally(() => source.close());
    expect(problems.filter((problem) => problem.includes('document'))).toEqual([
      expect.stringMatching(/^"large": .* at most 67108864$/),
    ]);
  },
);
