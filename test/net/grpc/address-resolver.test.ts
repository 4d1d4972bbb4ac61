/** Tests the resolver that supplies grpc-js with addresses to connect to. */
import { experimental } from '@grpc/grpc-js';
import { expect, onTestFinished, test, vi } from 'vitest';
import { targetOf } from '../../../src/net/grpc/address-resolver.js';

test('any number of attempts may listen for channel shutdown without a listener warning', async () => {
  const warn = vi.spyOn(process, 'emitWarning');
  onTestFinished(() => warn.mockRestore());
  const target = { scheme: targetOf('').slice(0, -1), path: '127.0.0.1:1' };
  const found = await new Promise<experimental.StatusOr<experimental.Endpoint[]>>((resolve) => {
    const listener = (endpoints: experimental.StatusOr<experimental.Endpoint[]>): boolean => {
      resolve(endpoints);
      return true;
    };
    experimental.createResolver(target, listener, {}).updateResolution();
  });
  const [{ signal }] = ((found.ok ? found.value[0]?.addresses : []) ?? []) as unknown as [{ signal: AbortSignal }];
  for (let attempt = 0; attempt < 20; attempt++) signal.addEventListener('abort', () => undefined);
  expect(warn).not.toHaveBeenCalled();
});
