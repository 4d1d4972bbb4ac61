import { spawnSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { completionScript, type Words } from '../../../src/cli/completion/completion-scripts.js';
import { needs } from '../../support/requirements.js';

const word = (word: string, description = ''): { word: string; description: string } => ({ word, description });
const WORDS: Words = new Map([
  ['', [word('kv', "a node's keys: all"), word('demo')]],
  ['kv', [word('get'), word('set')]],
  ['kv get', [word('--json'), word('--output')]],
]);

const CASES: [string, string[]][] = [
  ['dcache ', ['kv', 'demo']],
  ['dcache kv g', ['get']],
  ['dcache kv get --o', ['--output']],
  ['dcache kv get fruit --', ['--json', '--output']],
  ['dcache kv set --', []],
];

/** A shell that is not installed cannot read its script. */
const has = (shell: string): boolean => spawnSync(shell, ['-c', 'true']).status === 0;

test.each(CASES)('bash completes "%s" to %j', needs('bash', has('bash')), (typed, offered) => {
  const words = typed.split(' ').map((part) => `"${part}"`);
  const ask = `COMP_WORDS=(${words.join(' ')}); COMP_CWORD=${words.length - 1}; _dcache; echo "\${COMPREPLY[@]}"`;
  const { stdout } = spawnSync('bash', ['-c', `${completionScript('bash', WORDS)}\n${ask}`], { encoding: 'utf8' });
  expect(stdout.trim().split(' ').filter(Boolean)).toEqual(offered);
});

test.each(CASES)('fish completes "%s" to %j', needs('fish', has('fish')), (typed, offered) => {
  const script = `${completionScript('fish', WORDS)}\ncomplete -C '${typed}'`;
  const { stdout } = spawnSync('fish', ['--no-config', '-c', script], { encoding: 'utf8' });
  const lines = stdout.split('\n').map((line) => line.split('\t')[0]);
  expect(lines.filter(Boolean).sort()).toEqual(offered.toSorted());
});

test('zsh reads its script', needs('zsh', has('zsh')), () => {
  const { status, stderr } = spawnSync('zsh', ['-n'], { input: completionScript('zsh', WORDS), encoding: 'utf8' });
  expect({ status, stderr }).toEqual({ status: 0, stderr: '' });
});
