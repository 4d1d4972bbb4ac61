/** Generates the index of the invariants, each of which is a paragraph in docs/internals/ that begins with its number. */
import { readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { ROOT, filesUnder } from '../tooling/files.mjs';
import { ToolError } from '../tooling/run.mjs';

const HEAD = `# Invariants

The source and the tests cite invariants by number. \`npm run generate\` writes this index of their definitions.

| Subject | Invariants |
| --- | --- |
`;

/** @returns {Map<string, string>} The expected contents of the page, by its path. */
export function renderInvariants() {
  const rows = [];
  const defined = new Set();
  for (const path of filesUnder('docs/internals', (name) => name.endsWith('.md'))) {
    const lines = readFileSync(join(ROOT, path), 'utf8').split('\n');
    const links = [];
    let anchor = '';
    for (const line of lines) {
      const [, heading] = /^#+ (.+)/.exec(line) ?? [];
      if (heading !== undefined)
        anchor = heading
          .toLowerCase()
          .replace(/[^\w -]/g, '')
          .replaceAll(' ', '-');
      const [, number] = /^\*\*I(\d+)\*\* /.exec(line) ?? [];
      if (number === undefined) continue;
      if (defined.has(number)) throw new ToolError(`${path} defines I${number} a second time.`);
      defined.add(number);
      links[number] = `[I${number}](${basename(path)}#${anchor})`;
    }
    if (links.length > 0) rows.push(`| ${lines[0].replace('# ', '')} | ${links.filter(Boolean).join(', ')} |\n`);
  }
  return new Map(rows.length === 0 ? [] : [['docs/internals/invariants.md', HEAD + rows.join('')]]);
}
