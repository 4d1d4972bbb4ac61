/**
 * Checks that the nodes agree on their settings, have a memory limit and room below it, and admit clients at their
 * Redis ports.
 */
import { policyNamed } from '../../core/store/reclaim/eviction-policy.js';
import type { ClusterReport } from '../../service/reports/cluster-report.js';
import { describeMemoryLimits } from '../../service/reports/status/sentences.js';
import { describeExpiryPause, RESUME_EXPIRY, summarizeSettings } from '../../service/reports/status/settings.js';
import {
  ALMOST_FULL_HINT,
  describeAlmostFull,
  describeWritable,
} from '../../service/reports/status/writable-memory.js';
import { type Finding, ok, warning } from './finding.js';

export function checkSettings(report: ClusterReport): Finding[] {
  return [
    ...checkLimit(report),
    ...checkWritable(report),
    ...checkAgreement(report),
    ...checkExpiry(report),
    ...checkCollections(report),
    ...checkPorts(report),
  ];
}

function checkLimit(report: ClusterReport): Finding[] {
  const check = 'cluster memory';
  const unlimited = report.nodes
    .filter(({ settings }) => settings?.values.maxmemory === '0')
    .map(({ nodeId }) => nodeId);
  if (unlimited.length === 0)
    return describeMemoryLimits(report) === '' ? [] : [ok(check, describeMemoryLimits(report))];
  const message = `no memory limit at ${unlimited.join(', ')}: the data can grow until the node is killed`;
  return [warning(check, message, 'dcache cluster config maxmemory SIZE')];
}

function checkWritable({ nodes }: ClusterReport): Finding[] {
  const [almostFull, writable] = [describeAlmostFull(nodes), describeWritable(nodes)];
  if (almostFull !== undefined) return [warning('cluster memory', almostFull, ALMOST_FULL_HINT)];
  return writable === '' ? [] : [ok('cluster memory', writable)];
}

function checkAgreement(report: ClusterReport): Finding[] {
  const differing = summarizeSettings(report).filter(({ isUniform }) => !isUniform);
  return differing.map(({ name, text, source }) => {
    const condition = name === 'maxmemory' && source === 'cluster' ? ', with a value that fits every cgroup' : '';
    return warning(
      'settings',
      `the nodes disagree on ${name}: ${text}`,
      `dcache cluster config ${name} VALUE${condition}`,
    );
  });
}

function checkExpiry(report: ClusterReport): Finding[] {
  const paused = describeExpiryPause(report);
  return paused === undefined ? [] : [warning('settings', paused, `unless that is still running: ${RESUME_EXPIRY}`)];
}

/** An operator who has set the protection explicitly is not asked again. */
function checkCollections({ nodes }: ClusterReport): Finding[] {
  const isInherited = nodes.some(
    ({ capBytes, settings }) =>
      capBytes > 0 &&
      settings?.values['protect-collections'] === 'yes' &&
      settings.overrides['protect-collections'] === undefined &&
      policyNamed(settings.values['maxmemory-policy'] ?? '') === 'lru',
  );
  const message = 'collections without a TTL are evicted last, so unused ones can displace the keys that are in use';
  const fix = 'dcache cluster config protect-collections no; if queues or tags must stay, first switch to volatile-lru';
  return isInherited ? [warning('settings', message, fix)] : [];
}

function checkPorts({ nodes }: ClusterReport): Finding[] {
  const addresses = nodes.flatMap(({ settings }) => Object.values(settings?.lockedPorts ?? {}));
  if (addresses.length === 0) return [];
  const message = `no client is admitted at ${addresses.join(', ')}: ports beyond loopback need a user, and there is none`;
  const fix =
    'dcache user set NAME --role admin, with the --cluster-secret-file or certificate that all nodes need; or start them with --insecure';
  return [warning('Redis ports', message, fix)];
}
