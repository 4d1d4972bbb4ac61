import { channel } from 'node:diagnostics_channel';
import { expect, onTestFinished, test, vi } from 'vitest';
import { Child } from './child.js';
import { unplantedErrorsIn } from './logged-errors.js';

const line = (fields: object): string =>
  JSON.stringify({ level: 'error', node: 'n1', component: 'containment', scope: 'copy', ...fields });

test('only contained errors that no test has planted are found', () => {
  const log = [
    'n1 leads',
    line({ stack: 'PlantedBug: a planted bug\n    at put' }),
    line({ stack: 'UnreadableMessage: n2 cannot read a message' }),
    line({ scope: 'node', stack: 'TypeError: it ends the node' }),
    line({ scope: undefined, msg: 'an internal error cannot be reported to the cluster yet' }),
    line({ stack: 'RangeError: cut off' }).slice(0, -5) + line({ stack: 'TypeError: real\n    at PlantedBug' }),
    line({ scope: 'request', error: 'a thrown string' }),
  ];
  expect(unplantedErrorsIn(log.join('\n'))).toEqual([
    'n1 has contained an error of scope copy: TypeError: real\n    at PlantedBug',
    'n1 has contained an error of scope request: a thrown string',
  ]);
});

test('a process that has logged one reports it when it ends', async () => {
  const publish = vi.spyOn(channel('dcache:internal-error'), 'publish').mockImplementation(() => undefined);
  onTestFinished(() => publish.mockRestore());
  const script = 'console.error(process.argv[1])';
  await new Child('node', ['-e', script, line({ stack: 'TypeError: real' })], { cwd: import.meta.dirname }).exited;
  expect(publish.mock.calls).toEqual([
    [{ error: new Error('n1 has contained an error of scope copy: TypeError: real') }],
  ]);
});
