/** Runs etcd/raft's own test scripts against this core. All output except log lines must be identical. */
import { describe, expect, it } from 'vitest';
import { Interaction } from './interaction.js';
import { runQuorumDirective } from './quorum-chart.js';
import { withoutLogLines, type Directive } from './script.js';
import { scriptsIn, TESTDATA, type Script } from './testdata.js';

function play(scripts: readonly Script[], start: () => (directive: Directive) => string): void {
  it.each(scripts)('$name', ({ directives }) => {
    const run = start();
    for (const directive of directives) {
      const actual = { line: directive.line, output: withoutLogLines(run(directive)) };
      expect(actual).toEqual({ line: directive.line, output: withoutLogLines(directive.expected) });
    }
  });
}

function suite(folder: string, start: () => (directive: Directive) => string): void {
  const scripts = scriptsIn(folder);
  describe(folder, () => {
    if (scripts.length > 0) {
      play(scripts, start);
      return;
    }
    // The scripts belong to etcd/raft and are not copied into this project.
    it('all scripts', ({ skip }) => skip(`needs etcd's scripts in ${TESTDATA}/${folder} (DCACHE_RAFT_TESTDATA)`));
  });
}

suite('raft-interaction', () => {
  const interaction = new Interaction();
  return (directive) => interaction.run(directive);
});

suite('raft-quorum', () => runQuorumDirective);
