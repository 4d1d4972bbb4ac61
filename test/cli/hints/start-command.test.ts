/** Tests that the commands suggested to the operator work exactly as printed. */
import { expect, test } from 'vitest';
import { joinCommand, startCommand as startCommandOf } from '../../../src/cli/hints/start-command.js';
import { replaceCommand } from '../../../src/service/reports/status/start-command.js';
import { newMap } from '../../core/cluster/some-maps.js';
import { clusterOf, DOWN } from '../some-reports.js';

test('a node of the default layout is restarted with the shared startup flags', () => {
  const report = clusterOf(newMap(2, 1), { 2: DOWN });
  const [, down] = report.nodes;
  expect(down && startCommandOf(down, report)).toBe('dcache node start --id n2 --mode ecc --nodes 3 --k 2 --m 1');
});

test('a command that a node has reported itself is shown unchanged', () => {
  const startCommand = "/opt/dcache node start --id n2 --data-dir '/srv/my data'";
  const report = clusterOf(newMap(2, 1), { 2: { ...DOWN, startCommand } });
  const [, down] = report.nodes;
  expect(down && startCommandOf(down, report)).toBe(startCommand);
});

test('a joining node is started like the existing ones, with its own files and directory', () => {
  const startCommand =
    'dcache node start --id n1 --mode ecc --nodes 3 --k 2 --m 1 --data-dir /d/ecc/n1 --max-memory 2gb --tls-cert /tls/n1.pem --tls-key /tls/n1-key.pem';
  const report = clusterOf(newMap(2, 1), { 1: { startCommand } });
  expect(joinCommand('n4', report)).toBe(
    'dcache node start --id n4 --mode ecc --nodes 3 --k 2 --m 1 --data-dir /d/ecc/n4 --max-memory 2gb --tls-cert /tls/n4.pem --tls-key /tls/n4-key.pem',
  );
});

test('if nodes have their own addresses, HOST stands for that of the new machine', () => {
  const own = '--listen 10.0.0.1:7101 --control-listen 10.0.0.1:7201 --data-dir /srv/n1 --advertise-host 10.0.0.1';
  const startCommand = `dcache node start --id n1 --peers n1=10.0.0.1:7201,n2=10.0.0.2:7201 ${own}`;
  const report = clusterOf(undefined, { 1: { startCommand, clientAddress: '10.0.0.1:7101' } });
  const [first] = report.nodes;
  const flags = '--listen HOST:7101 --control-listen HOST:7201 --data-dir /srv';
  expect(joinCommand('spare', report)).toBe(
    `dcache node start --id spare --peers n1=10.0.0.1:7201,n2=10.0.0.2:7201 ${flags}/spare --advertise-host HOST`,
  );
  expect(first && replaceCommand(first)).toBe(
    `dcache node start --id n1 --peers n1=10.0.0.1:7201,n2=10.0.0.2:7201 ${flags}/n1 --advertise-host HOST --replace`,
  );
});

test('a joining node gets the peers and the code of the others, although the first was removed', () => {
  const { nodes } = clusterOf(newMap(2, 1));
  const rest = { nodes: nodes.slice(1) };
  expect(joinCommand('n1', rest)).toBe('dcache node start --id n1 --mode ecc --nodes 3 --k 2 --m 1');
  expect(joinCommand('n4', { nodes: nodes.slice(0, 2) })).toContain('--nodes 3 --k 2 --m 1');
});

test('for a node with its own addresses, the hint only says that they are needed', () => {
  const report = clusterOf(undefined, { 3: { clientAddress: '10.0.0.3:7101' } });
  const [, , third] = report.nodes;
  expect(third && startCommandOf(third, report)).toBe('dcache node start --id n3 ... (as it was started before)');
  expect(joinCommand('n4', report)).toContain('--peers');
  expect(joinCommand('spare', clusterOf(undefined))).toContain('--peers');
});

test('workers belong to the default layout, and are started with their machine', () => {
  const startCommand = 'dcache node start --id n1 --nodes 3 --workers 2';
  const report = clusterOf(newMap(2, 1), { 1: { startCommand }, 3: { ...DOWN, nodeId: 'n2-w2', workerOf: 'n2' } });
  const [, , down] = report.nodes;
  expect(joinCommand('n4', report)).toBe('dcache node start --id n4 --nodes 3 --workers 2');
  expect(down && startCommandOf(down, report)).toMatch(/--id n2 .* --workers 2$/);
});
