import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Parser } from '@oclif/core';
import { expect, test } from 'vitest';
import { nodeFlags, nodeOptions } from '../../../src/cli/flags/node-flags.js';
import { parseConfig } from '../../../src/node/config/config-file.js';
import { flagOf, SETTING_NAMES, settingOf, type Kind } from '../../../src/node/config/settings.js';

test('every flag has its environment variable', () => {
  for (const [name, flag] of Object.entries(nodeFlags)) {
    expect(flag.env, name).toBe(`DCACHE_${name.toUpperCase().replaceAll('-', '_')}`);
  }
});

const SOME_VALUE: Readonly<Record<Kind, unknown>> = {
  text: 'some',
  'whole number': 7,
  'text or whole number': '7mb',
  'list of texts': ['some', 'others'],
  'true or false': true,
};

test.each(SETTING_NAMES)('%s becomes the same option as a flag and in the file', async (name) => {
  const { kind } = settingOf(name);
  const value = SOME_VALUE[kind];
  const flag = `--${flagOf(name)}`;
  const { flags } = await Parser.parse(kind === 'true or false' ? [flag] : [flag, String(value)], { flags: nodeFlags });
  expect(await nodeOptions(flags)).toMatchObject({ [name]: value });
  expect(parseConfig('c.yaml', JSON.stringify({ [name]: value }))).toMatchObject({ [name]: value });
});

test('flags become options, and lists of peers are split', async () => {
  const options = await nodeOptions({ 'tick-ms': 20, 'control-listen': 'a:1', peers: ' n1=a:1, n2=b:1,' });
  expect(options).toMatchObject({ tickMs: 20, controlListen: 'a:1', peers: ['n1=a:1', 'n2=b:1'] });
  expect(options).not.toHaveProperty('id');
});

test('a flag overrides the file, and is then reported by its flag name', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'dcache-flags-'));
  try {
    const config = join(folder, 'c.yaml');
    writeFileSync(config, 'tickMs: 1\nid: n2\n');
    const options = await nodeOptions({ config, 'tick-ms': 2 });
    expect(options).toMatchObject({ tickMs: 2, id: 'n2', origins: { id: `${config}, line 2: id` } });
    expect(options.origins).not.toHaveProperty('tickMs');
  } finally {
    rmSync(folder, { recursive: true });
  }
});
