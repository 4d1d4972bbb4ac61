import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { parseConfig, readConfigFile } from '../../../src/node/config/config-file.js';
import { SETTING_NAMES, settingOf } from '../../../src/node/config/settings.js';

test('fields are the flags in camel case, and their lines are kept', () => {
  const text = 'mode: raft\nid: n1\npeers:\n  - n1=127.0.0.1:1\n  - n2=127.0.0.1:2\ntickMs: 20\n';
  expect(parseConfig('c.yaml', text)).toEqual({
    mode: 'raft',
    id: 'n1',
    peers: ['n1=127.0.0.1:1', 'n2=127.0.0.1:2'],
    tickMs: 20,
    origins: {
      mode: 'c.yaml, line 1: mode',
      id: 'c.yaml, line 2: id',
      peers: 'c.yaml, line 3: peers',
      tickMs: 'c.yaml, line 6: tickMs',
    },
  });
});

test('JSON is YAML', () => {
  expect(parseConfig('c.json', '{"nodes": 5, "logLevel": "warn"}')).toMatchObject({ nodes: 5, logLevel: 'warn' });
});

test.each(['max-memory', 'max_memory', 'MaxMemory', 'MAX_MEMORY'])('%s is maxMemory', (name) => {
  expect(parseConfig('c.yaml', `${name}: 1gb\n`)).toMatchObject({ maxMemory: '1gb' });
});

test('CR line endings are accepted, and no-break spaces count as spaces', () => {
  expect(parseConfig('c.yaml', '# ours\rnodes: 4\rlogLevel:\u00a0warn\u00a0\r')).toMatchObject({
    nodes: 4,
    logLevel: 'warn',
  });
});

test.each(['', '# nothing yet\n'])('an empty file sets nothing', (text) => {
  expect(parseConfig('c.yaml', text)).toEqual({});
});

test.each([
  ['mode: raft\nlissten: x\n', /^c\.yaml, line 2: unknown field "lissten"; did you mean listen\?$/],
  ['\n\nnodes: "three"\n', /^c\.yaml, line 3: nodes must be a whole number$/],
  ['nodes: 1.5\n', /^c\.yaml, line 1: nodes must be a whole number$/],
  ['nodes: ""\n', /^c\.yaml, line 1: nodes must be a whole number$/],
  ['insecure: "no"\n', /^c\.yaml, line 1: insecure must be true or false$/],
  ['id: [7]\n', /^c\.yaml, line 1: id must be a text$/],
  ['mode:\n', /^c\.yaml, line 1: mode must be a text$/],
  [
    'peers: n1=127.0.0.1:1\n',
    /^c\.yaml, line 1: peers must be a list, such as: peers: \[n1=10\.0\.0\.1:7201, n2=10\.0\.0\.2:7201\]$/,
  ],
  ['colour: red\n', /^c\.yaml, line 1: unknown field "colour"; the fields are mode, id, /],
  ['maxMemory: 1gb\nmax-memory: 2gb\n', /^c\.yaml, line 2: maxMemory is set twice$/],
  ['- mode: raft\n', /^c\.yaml, line 1: expected lines like `mode: raft`, one setting each$/],
  ['mode: [raft\nid: n1\n', /^c\.yaml, line \d: /],
  ['mode: raft\nmode: ecc\n', /^c\.yaml, line 2: /],
  ['mode: *nobody\n', /^c\.yaml, line 1: Unresolved alias .*nobody$/],
])('%j is refused with its line', (text, message) => {
  expect(() => parseConfig('c.yaml', text)).toThrow(
    expect.objectContaining({ code: 'CONFIG_INVALID', message: expect.stringMatching(message) as string }),
  );
});

test('an unreadable file, or one that is not a configuration, is rejected', () => {
  const folder = mkdtempSync(join(tmpdir(), 'dcache-config-'));
  try {
    const path = join(folder, 'c.yaml');
    expect(() => readConfigFile(path)).toThrow(/^the configuration file cannot be read: .*ENOENT/);
    writeFileSync(path, Buffer.alloc(64 * 1024 + 1, '#'));
    expect(() => readConfigFile(path)).toThrow('line 1: the file is too large: at most 65536 bytes are read');
    writeFileSync(path, Buffer.from('nodes: 4\n# für uns\n', 'latin1'));
    expect(() => readConfigFile(path)).toThrow(/c\.yaml: line 2 is not UTF-8; save it as UTF-8$/);
    writeFileSync(path, Buffer.from('\ufeffnodes: 4\n', 'utf16le'));
    expect(readConfigFile(path)).toMatchObject({ nodes: 4 });
    writeFileSync(path, 'nodes: 4\n');
    expect(readConfigFile(path)).toMatchObject({ nodes: 4 });
  } finally {
    rmSync(folder, { recursive: true });
  }
});

test.each(SETTING_NAMES)('quotes make no difference to %s', (name) => {
  const [text, value] = (
    {
      text: ['01.10', '01.10'],
      'whole number': ['12', 12],
      'text or whole number': ['1gb', '1gb'],
      'true or false': ['false', false],
      'list of texts': ['007', ['007']],
    } as const
  )[settingOf(name).kind];
  for (const scalar of [text, `"${text}"`, `'${text}'`])
    expect(parseConfig('c.yaml', `${name}: ${Array.isArray(value) ? `[${scalar}]` : scalar}`)[name]).toEqual(value);
});
