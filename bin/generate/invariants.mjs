/** Generates the index of the invariants, each of which is a paragraph in docs/internals/ that begins with its number. */
import { readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { ROOT, filesUnder } from '../tooling/files.mjs';
import { ToolError } from '../tooling/run.mjs';

const HEAD = `# Invariants

\`npm run generate\` writes this index from the opening words of each invariant. The links lead to the full rules.

| Invariant | Rule |
| --- | --- |
`;

/** @returns {Map<string, string>} The expected contents of the page, by its path. */
export function renderInvariants() {
  const rows = [];
  for (const path of filesUnder('docs/internals', (name) => name.endsWith('.md'))) {
    let anchor = '';
    for (const line of readFileSync(join(ROOT, path), 'utf8').split('\n')) {
      const [, heading] = /^#+ (.+)/.exec(line) ?? [];
      if (heading !== undefined)
        anchor = heading
          .toLowerCase()
          .replace(/[^\w -]/g, '')
          .replaceAll(' ', '-');
      const [, number, opening] = /^\*\*I(\d+)\*\* (.*?)[.:;](?: |$)/.exec(line) ?? [];
      if (number === undefined) continue;
      if (rows[number] !== undefined) throw new ToolError(`${path} defines I${number} a second time.`);
      const rule = opening.replace(/\[(.*?)\]\(.*?\)/g, '$1').replace(/ \(.*?\)/g, '');
      rows[number] = `| [I${number}](${basename(path)}#${anchor}) | ${rule}. |\n`;
    }
  }
  return new Map(rows.length === 0 ? [] : [['docs/internals/invariants.md', HEAD + rows.join('')]]);
}
