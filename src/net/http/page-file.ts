/**
 * Builds a self-contained page, with its script and style from bundle/page inlined. Its content security policy allows
 * only that script, even if something gets past the escaping.
 */
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';

export interface PageDeps {
  /** The name of the page's script and style in bundle/page. */
  readonly name: 'cluster' | 'report';
  /** The title as ready-made markup, like `body`. */
  readonly title: string;
  readonly body: string;
  /** Whether the page may send requests to its own origin. */
  readonly asks: boolean;
}

export interface PageFile {
  readonly html: string;
  readonly policy: string;
}

const PAGE_DIR = new URL('../../../bundle/page/', import.meta.url);

export function pageFile({ name, title, body, asks }: PageDeps): PageFile {
  const [script, style] = ['js', 'css'].map((type) =>
    readFileSync(new URL(`${name}.${type}`, PAGE_DIR), 'utf8').trim(),
  );
  const hash = createHash('sha256')
    .update(script ?? '')
    .digest('base64');
  const policy = [
    `default-src 'none'; script-src 'sha256-${hash}'; style-src 'unsafe-inline'; img-src data:`,
    ...(asks ? ["connect-src 'self'"] : []),
    "base-uri 'none'; form-action 'none'",
  ].join('; ');
  const html = `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta http-equiv="Content-Security-Policy" content="${policy}">
<meta name="viewport" content="width=device-width, initial-scale=1">
<link rel="icon" href="data:,">
<title>${title}</title>
<style>${style}</style>
</head>
<body>
${body}
<script>${script}</script>
</body>
</html>
`;
  return { html, policy };
}
