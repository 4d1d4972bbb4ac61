/** Tests the votes and positions that the planners reach in particular clusters. The model checks I130 at each step. */
import { describe, expect, test } from 'vitest';
import { GIB, machinesIn, MIB, ModelCluster } from './model-cluster.js';

const RS21 = { k: 2, m: 1 };
const RS32 = { k: 3, m: 2 };

function grow(cluster: ModelCluster, zone: string, limitBytes = 4 * GIB): ModelCluster {
  cluster.add({ zone, limitBytes });
  return cluster.settle();
}

describe('votes', () => {
  test('wait in one of three zones until another zone has a second node too', () => {
    const cluster = new ModelCluster(RS21, machinesIn('abc'));
    expect(grow(cluster, 'a').votes).toBe('abc');
    expect(cluster.positionsOf('n4')).toBe(6);
    expect(grow(cluster, 'b').votes).toBe('aabbc');
    expect(grow(cluster, 'c').votes).toBe('aabbcc');
  });

  test('never give a zone three of six', () => {
    const cluster = new ModelCluster(RS32, machinesIn('aabbc'));
    expect(grow(cluster, 'b').votes).toBe('aabbc');
    expect(grow(cluster, 'c').votes).toBe('aabbbcc');
  });

  test.each([
    ['aabc', RS21, 'abc', 1],
    ['aabbbc', RS32, 'aabbc', 1],
    ['aaabc', RS21, 'abc', 1],
    // Fewer voters would tolerate fewer nodes, and the shards would survive no zone anyway.
    ['aaabc', RS32, 'aaabc', 0],
    ['aaabc', { k: 4, m: 1 }, 'aaabc', 0],
    ['aabb', RS21, 'aabb', 0],
  ])('that an earlier release left as %s under %j become %s', (zones, code, votes, zonesMayFail) => {
    const cluster = new ModelCluster(code, machinesIn(zones)).settle();
    expect([cluster.votes, cluster.tolerance.zones]).toEqual([votes, zonesMayFail]);
  });

  test('return in one step to a voter that lost its disk', () => {
    const cluster = grow(new ModelCluster(RS21, machinesIn('abc')), 'a');
    cluster.loseDisk('n2');
    expect(cluster.settle().votes).toBe('abc');
    expect([cluster.steps.votes, cluster.tolerance.zones]).toEqual([1, 1]);
  });

  test('pass from a voter that is down to a learner, whose mere promotion would cost a zone', () => {
    const cluster = new ModelCluster(RS32, machinesIn('aabcd'));
    cluster.setUp('n1', false);
    expect(grow(cluster, 'b').votes).toBe('abbcd');
  });

  test('return to a zone that was down for long', () => {
    const cluster = grow(new ModelCluster(RS21, machinesIn('abc')), 'a');
    cluster.setUp('n3', false);
    expect(cluster.settle().votes).toBe('aab');
    cluster.setUp('n3', true);
    expect([cluster.settle().votes, cluster.tolerance.zones]).toEqual(['abc', 1]);
  });

  test('are not added for the code while workers let its groups survive a zone', () => {
    const cluster = new ModelCluster(
      RS32,
      machinesIn('abc').map((machine) => ({ ...machine, workers: 2 })),
    );
    expect(cluster.tolerance.zones).toBe(1);
    expect([grow(grow(cluster, 'b'), 'b').votes, cluster.tolerance.zones]).toEqual(['abc', 1]);
  });
});

describe('an added node', () => {
  test.each([
    ['smaller', 2 * GIB, 0.6, 5],
    ['equal', 4 * GIB, 1, 9],
    ['larger', 16 * GIB, 1, 12],
    ['much smaller', 256 * MIB, 1, 0],
  ])('that is %s takes its share, and neither evicts nor lowers the capacity', (_, limitBytes, fill, positions) => {
    const cluster = new ModelCluster(RS21, machinesIn('aaa')).fill(fill);
    const { positionBytes, capacityBytes } = cluster;
    grow(cluster, 'a', limitBytes);
    expect([cluster.positionsOf('n4'), cluster.positionBytes]).toEqual([positions, positionBytes]);
    expect(cluster.capacityBytes).toBeGreaterThanOrEqual(capacityBytes);
  });

  test.each([3, 4, 5, 7, 9])('adds 80% of its share to a full cluster of %i nodes of 700 MiB', (count) => {
    const m = count < 5 ? 1 : 2;
    const cluster = new ModelCluster({ k: count - m, m }, machinesIn('a'.repeat(count), 700 * MIB)).fill(1);
    const { capacityBytes } = cluster;
    expect(grow(cluster, 'a', 700 * MIB).capacityBytes / capacityBytes - 1).toBeGreaterThan(0.8 / count);
  });

  test.each([
    [0.1, 1],
    [0.6, 0],
  ])('that is small and in a third zone of a cluster filled to %d lets %i zones fail', (fill, zones) => {
    const cluster = new ModelCluster(RS21, machinesIn('aab')).fill(fill);
    const { capacityBytes } = cluster;
    expect(grow(cluster, 'c', GIB).tolerance.zones).toBe(zones);
    expect(cluster.capacityBytes < capacityBytes).toBe(zones === 1);
  });

  test('does not separate two workers if that costs the tolerance of a zone failure', () => {
    const founders = [{ zone: 'a', limitBytes: 4 * GIB, workers: 2 }, ...machinesIn('bbc')];
    const cluster = grow(new ModelCluster(RS32, founders), 'b');
    expect([cluster.positionsOf('n1'), cluster.positionsOf('n1-w2')]).toEqual([20, 20]);
  });
});

describe('the positions of a node that is down', () => {
  test.each([
    [0.7, 0],
    [1, 12],
  ])('in a cluster filled to %d leave %i without a new holder', (fill, left) => {
    const cluster = new ModelCluster(RS21, machinesIn('aaaa')).fill(fill);
    cluster.setUp('n4', false);
    expect(cluster.settle().positionsOf('n4')).toBe(left);
  });

  test('evict nothing although another node was removed', () => {
    const cluster = new ModelCluster(RS32, machinesIn('aaaaaaa')).fill(1);
    const positions = cluster.positionsOf('n7');
    cluster.setUp('n6', false);
    cluster.setUp('n7', false);
    cluster.remove('n6');
    expect([cluster.positionsOf('n6'), cluster.positionsOf('n7')]).toEqual([0, positions]);
  });
});
