/**
 * Checks that Prometheus and Grafana query only metrics that nodes expose, and that each alert has a section in the
 * docs.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { ERROR_CODES } from '../../src/base/errors.js';
import { METRICS } from '../../src/base/metrics.js';
import { renderRecorded } from '../../src/platform/metrics/exposition.js';
import { MetricsRecorder } from '../../src/platform/metrics/recorder.js';
import { MIN_WRITABLE } from '../../src/service/reports/status/writable-memory.js';
import { needs } from '../support/requirements.js';

interface Rule {
  readonly alert: string;
  readonly expr: string;
  readonly annotations: { readonly summary: string; readonly runbook: string };
}

interface Panel {
  readonly title: string;
  readonly targets: readonly { readonly expr: string }[];
}

const path = (name: string): string => new URL(`../../${name}`, import.meta.url).pathname;
const read = (name: string): string => readFileSync(path(name), 'utf8');

const { groups } = parse(read('deploy/alerts.yaml')) as { groups: readonly { rules: readonly Rule[] }[] };
const rules = groups.flatMap((group) => group.rules);
const { panels } = JSON.parse(read('deploy/grafana.json')) as { panels: readonly Panel[] };
const queries = panels.flatMap(({ title, targets }) => targets.map(({ expr }) => [title, expr] as const));

const rows = Object.values(METRICS);
const labelsOf = new Map(
  rows.flatMap(({ name, type, labels }): readonly (readonly [string, readonly string[]])[] => {
    if (type !== 'histogram') return [[name, labels]];
    return ['bucket', 'sum', 'count'].map((part) => [`${name}_${part}`, [...labels, 'le']] as const);
  }),
);
/** The labels that Prometheus adds to a scrape. */
const TARGET_LABELS = ['job', 'instance'];

test.each([...rules.map(({ alert, expr }) => [alert, expr] as const), ...queries])(
  '%s uses only existing metrics',
  (_, expr) => {
    for (const [, name = '', , selectors = ''] of expr.matchAll(/\b(dcache_\w+)(\{([^}]*)\})?/g)) {
      const labels = labelsOf.get(name);
      expect(labels, name).toBeDefined();
      for (const [, label] of selectors.matchAll(/(\w+)\s*(?:=~|!~|!=|=)/g)) {
        expect([...(labels ?? []), ...TARGET_LABELS], name).toContain(label);
      }
    }
    for (const [, codes = ''] of expr.matchAll(/code=~"([^"]*)"/g)) {
      for (const code of codes.split('|')) expect(ERROR_CODES).toContain(code);
    }
  },
);

test.each(rules.filter(({ expr }) => expr.includes('increase(')).map(({ alert, expr }) => [alert, expr] as const))(
  '%s detects the first event: a newly started node counts from 0',
  (_, expr) => {
    const exposed = renderRecorded(new MetricsRecorder()).split('\n');
    for (const [, counter = ''] of expr.matchAll(/increase\((\w+(?:\{[^}]*\})?)\[/g))
      expect(exposed.map((line) => (counter.includes('{') ? line : line.replace(/\{.*\}/, '')))).toContain(
        `${counter} 0`,
      );
  },
);

test('each alert names its paragraph in the manual, and each paragraph has its alert', () => {
  const headings = [...read('docs/operations/alerts.md').matchAll(/^## (.*)$/gm)].map(([, heading = '']) => heading);
  expect(rules.map(({ alert }) => alert)).toEqual(headings);
  for (const { alert, annotations } of rules) {
    expect(annotations.runbook).toBe(`docs/operations/alerts.md#${alert.toLowerCase()}`);
    expect(annotations.summary).not.toBe('');
  }
});

test('the alert for memory has the threshold of the status', () => {
  const { share, large } = MIN_WRITABLE;
  const below = (factor: number): string => `dcache_writable_bytes < ${factor} * dcache_capacity_bytes`;
  expect(rules.find(({ alert }) => alert === 'DcacheMemoryAlmostFull')?.expr).toBe(
    `${below(share)} and ${below(large.share)} + ${large.bytes}`,
  );
});

const hasPromtool = spawnSync('promtool', ['--version']).status === 0;

test('promtool accepts the rules and the dashboard queries', needs('promtool', hasPromtool), () => {
  const folder = mkdtempSync(join(tmpdir(), 'dcache-test-'));
  try {
    const asRules = queries.map(([, expr], i) => {
      return { record: `query:${i}`, expr: expr.replaceAll('$__rate_interval', '1m').replaceAll('$job', 'dcache') };
    });
    writeFileSync(join(folder, 'queries.yaml'), stringify({ groups: [{ name: 'queries', rules: asRules }] }));
    const files = [path('deploy/alerts.yaml'), join(folder, 'queries.yaml')];
    expect(execFileSync('promtool', ['check', 'rules', ...files]).toString()).toMatch(/SUCCESS[^]*SUCCESS/);
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
});

test('alerts fire and resolve as their cases state', needs('promtool', hasPromtool), () => {
  const output = execFileSync('promtool', ['test', 'rules', path('test/deploy/alert-cases.yaml')]);
  expect(output.toString()).toContain('SUCCESS');
});
