/** Checks that links and paths in the manual resolve, in a clone and in both packages, and that the source's references to the manual do. */
import { existsSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { describe, expect, test } from 'vitest';
import { filesUnder, headingsOf, PAGES, proseOf, read, ROOT } from './pages.js';

/** This page becomes the README.md next to the single executable, so its links start at the root. */
const EXECUTABLE_README = 'deploy/executable.md';

interface Link {
  readonly text: string;
  readonly path: string;
  readonly anchor: string | undefined;
}

function linksOf(page: string): Link[] {
  const base = join(ROOT, page === EXECUTABLE_README ? '.' : dirname(page));
  return [...proseOf(page).matchAll(/\]\(([^)\s]+)\)/g)]
    .map(([, target = '']) => target)
    .filter((target) => !/^[a-z]+:/.test(target))
    .map((target) => {
      const [path = '', anchor] = target.split('#');
      return { text: `${page}: ${target}`, path: path === '' ? page : relative(ROOT, join(base, path)), anchor };
    });
}

/** Derives anchors from headings as GitHub does. */
function anchorsOf(page: string): string[] {
  return headingsOf(page).map((heading) =>
    heading
      .toLowerCase()
      .replace(/[^\p{L}\p{N} _-]/gu, '')
      .replaceAll(' ', '-'),
  );
}

function findBroken(links: readonly Link[]): string[] {
  const isBroken = ({ path, anchor }: Link): boolean =>
    !existsSync(join(ROOT, path)) ||
    (anchor !== undefined && path.endsWith('.md') && !anchorsOf(path).includes(anchor));
  return links.filter(isBroken).map(({ text }) => text);
}

/** Returns the links that leave a package which consists of these files and directories. */
function linksLeaving(contents: readonly string[]): string[] {
  const isCompressed = (path: string): boolean =>
    contents.some((entry) => path === entry || path.startsWith(`${entry}/`));
  return PAGES.filter(isCompressed)
    .flatMap(linksOf)
    .filter(({ path }) => !isCompressed(path))
    .map(({ text }) => text);
}

describe.each(PAGES)('%s', (page) => {
  test('links to existing files and headings', () => {
    expect(findBroken(linksOf(page))).toEqual([]);
  });

  test('names existing source files', () => {
    const paths = proseOf(page).match(/(?<=`)(?:src|test|bin)\/[a-z\d./-]*(?=`)/g) ?? [];
    expect(paths.filter((path) => !existsSync(join(ROOT, path)))).toEqual([]);
  });
});

test('the indexes list every page of the manual', () => {
  const links = ['docs/README.md', 'docs/internals/README.md'].flatMap((index) => linksOf(index));
  const listed = ['docs/README.md', ...links.map(({ path }) => path)];
  expect(PAGES.filter((page) => page.startsWith('docs/') && !listed.includes(page))).toEqual([]);
});

test('links stay inside the npm package', () => {
  const { files } = JSON.parse(read('package.json')) as { readonly files: readonly string[] };
  // npm packs these two without their being listed.
  expect(linksLeaving([...files, 'README.md', 'LICENSE'])).toEqual([]);
});

test('links stay inside the tarball of the single executable', () => {
  const [, table = ''] = /const BESIDE = \{([^}]*)\}/.exec(read('bin/package.mjs')) ?? [];
  const sources = [...table.matchAll(/: '([^']+)'/g)].map(([, path = '']) => path);
  expect(sources).toContain('docs');
  expect(linksLeaving(sources)).toEqual([]);
});

test('code and deployment files refer to existing pages and headings', () => {
  const files = ['src', 'bin', 'deploy', 'proto', 'test'].flatMap(filesUnder).filter((path) => !path.endsWith('.md'));
  const mentions = files.flatMap((file) =>
    [...read(file).matchAll(/\b(docs\/[a-z/-]+\.md)(?:#([a-z-]+))?/g)].map(([mention, path = '', anchor]) => ({
      text: `${file}: ${mention}`,
      path,
      anchor,
    })),
  );
  expect(findBroken(mentions)).toEqual([]);
});
