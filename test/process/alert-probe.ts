/**
 * Scrapes the nodes of a scenario as Prometheus would, and evaluates deploy/alerts.yaml on the samples with promtool.
 * A minute in the rules becomes a second, so that rates and thresholds keep their meaning.
 */
import { execFile, spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parse, stringify } from 'yaml';
import { needs } from '../support/requirements.js';
import type { Scenario } from './harness.js';

export const NEEDS_PROMTOOL = needs('promtool', spawnSync('promtool', ['--version']).status === 0);

const SCRAPE_MS = 250;
const SCRAPE_TIMEOUT_MS = 2_000;
/** An hour would become a minute, which is cut to this. */
const MAX_SECONDS = 10;
const ALERT_DEADLINE_MS = 60_000;

const RULES = readFileSync(join(import.meta.dirname, '../../deploy/alerts.yaml'), 'utf8').replace(
  /(?<=for: |\[)(\d+)([mh])/g,
  (_, count: string, unit: string) => `${Math.min(MAX_SECONDS, Number(count) * (unit === 'h' ? 60 : 1))}s`,
);
const { groups } = parse(RULES) as { groups: readonly { rules: readonly { alert: string; for?: string }[] }[] };
const WAIT_SECONDS = new Map(
  groups.flatMap(({ rules }) => rules.map((rule) => [rule.alert, parseInt(rule.for ?? '0')])),
);
const USED_METRICS = new Set(RULES.match(/dcache_\w+/g));

export class AlertProbe {
  private readonly scenario: Scenario;
  private readonly startedAtMs = performance.now();
  /** The samples of each series by scrape interval, in promtool's notation. */
  private readonly series = new Map<string, string[]>();
  private readonly scraping = new Set<string>();
  private readonly timer = setInterval(() => this.scrapeAll(), SCRAPE_MS);

  constructor(scenario: Scenario) {
    this.scenario = scenario;
    writeFileSync(join(scenario.folder, 'rules.yaml'), RULES);
  }

  stop(): void {
    clearInterval(this.timer);
  }

  async untilScraped(metric: string): Promise<void> {
    const isScraped = (): boolean => [...this.series.keys()].some((name) => name.startsWith(metric));
    await this.scenario.until(`${metric} is scraped`, isScraped, ALERT_DEADLINE_MS);
  }

  async untilFiring(...names: string[]): Promise<void> {
    const isFiring = async (): Promise<boolean> =>
      (await this.firedSince(this.now)).filter((name) => names.includes(name)).length === names.length;
    await this.scenario.until(`${names.join(', ')} fire`, isFiring, ALERT_DEADLINE_MS);
  }

  async untilResolved(...names: string[]): Promise<void> {
    const isResolved = async (): Promise<boolean> =>
      !(await this.firedSince(this.now)).some((name) => names.includes(name));
    await this.scenario.until(`${names.join(', ')} resolve`, isResolved, ALERT_DEADLINE_MS);
  }

  /** Returns those of the alerts, or of all, that fire from now on within the time that they wait. */
  async firingOf(...names: string[]): Promise<readonly string[]> {
    const watched = names.length > 0 ? names : [...WAIT_SECONDS.keys()];
    const from = this.now;
    const seconds = 1 + Math.max(...watched.map((name) => WAIT_SECONDS.get(name) ?? NaN));
    await this.scenario.until('there are enough samples', () => (this.now - from) * SCRAPE_MS >= 1000 * seconds);
    return (await this.firedSince(from)).filter((name) => watched.includes(name));
  }

  private get now(): number {
    return Math.floor((performance.now() - this.startedAtMs) / SCRAPE_MS);
  }

  private scrapeAll(): void {
    for (const { id, http } of this.scenario.plans.values()) {
      if (this.scraping.has(id)) continue;
      this.scraping.add(id);
      fetch(`http://${http}/metrics`, { signal: AbortSignal.timeout(SCRAPE_TIMEOUT_MS) })
        .then((response) => (response.ok ? response.text() : Promise.reject(new Error(response.statusText))))
        .then(
          (text) => this.record(id, `${text}\nup 1`),
          () => this.record(id, 'up 0'),
        );
    }
  }

  private record(id: string, text: string): void {
    const { now, series } = this;
    const target = `job="dcache",instance="${id}"`;
    const found = new Map<string, string>();
    for (const [, name = '', labels = '', value = ''] of text.matchAll(/^(\w+)(?:\{(.*)\})? (\S+)$/gm))
      if (name === 'up' || USED_METRICS.has(name)) found.set(`${name}{${target},${labels}}`, value);
    for (const name of found.keys()) if (!series.has(name)) series.set(name, []);
    for (const [name, samples] of series) if (name.includes(target)) samples[now] = found.get(name) ?? 'stale';
    this.scraping.delete(id);
  }

  /** promtool has no command that evaluates rules, so this expects no alerts and reads those that it got instead. */
  private async firedSince(from: number): Promise<readonly string[]> {
    const { now } = this;
    const interval = `${SCRAPE_MS}ms`;
    const expr = `count by (alertname) (count_over_time(ALERTS{alertstate="firing"}[${(now - from) * SCRAPE_MS + 1}ms]))`;
    const test = {
      interval,
      input_series: [...this.series].map(([series, samples]) => ({
        series,
        values: Array.from(samples, (value: string | undefined) => value ?? '_').join(' '),
      })),
      promql_expr_test: [{ expr, eval_time: `${now * SCRAPE_MS}ms`, exp_samples: [] }],
    };
    const file = join(this.scenario.folder, 'samples.yaml');
    writeFileSync(file, stringify({ rule_files: ['rules.yaml'], evaluation_interval: interval, tests: [test] }));
    const output = await new Promise<string>((resolve) => {
      execFile('promtool', ['test', 'rules', file], (_, stdout, stderr) => resolve(stdout + stderr));
    });
    if (!/SUCCESS|got: /.test(output)) throw new Error(`promtool failed: ${output}`);
    return Array.from(output.matchAll(/alertname="(\w+)"/g), ([, name = '']) => name).sort();
  }
}
