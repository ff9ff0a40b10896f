// The table of differing flags is complete, and agrees with the health report. A nightly test starts its servers.

import { expect, it } from 'vitest';
import { configOf } from '../../../src/cli/serve/server-flags.js';
import type { ClusterNode } from '../../../src/cluster/node-rows.js';
import { settingCapabilities } from '../../../src/server/config/shared-settings.js';
import { settingConditions } from '../../../src/server/health/setting-conditions.js';
import {
  type Deployment,
  deployments,
  flagOf,
  linesWith,
  rows,
  serveCommand,
  withoutRow,
} from '../../support/servers/differing-flags.js';

it('has a row or a reason for every flag', () => {
  const listed = [...rows.map(([line]) => flagOf(line)), ...Object.values(withoutRow).join(' ').split(' ')];
  expect(new Set(listed)).toEqual(new Set(serveCommand().options.map(({ long }) => long)));
});

function nodeWith(nodeId: string, line: string): ClusterNode {
  const args = `--meta raft ${line}`.replace('PORT', '9000').split(' ').filter(Boolean);
  const capabilities = settingCapabilities(configOf(serveCommand().parse(args, { from: 'user' })));
  return {
    nodeId,
    capabilities,
    url: '',
    roles: [],
    zone: '',
    capacityBytes: 0,
    isOnline: true,
    since: 0,
    state: 'online',
  };
}

it.each(Object.keys(deployments) as Deployment[])(
  'names the differences that the table lists for: %s',
  (deployment) => {
    const first = nodeWith('a', deployments[deployment]);
    const messagesFor = (line: string) =>
      settingConditions([first, nodeWith('b', `${deployments[deployment]} ${line}`)]).map(({ message }) => message);
    for (const line of linesWith(deployment, 'named')) {
      expect(messagesFor(line)).toEqual([expect.stringMatching(`differ in ${flagOf(line)} \\(.+ on a; .+ on b\\)`)]);
    }
    // That row needs a file.
    const harmless = linesWith(deployment, 'harmless').filter((line) => flagOf(line) !== '--config');
    expect(harmless.flatMap(messagesFor)).toEqual([]);
  },
);

it('names a server without the bucket, and ignores offline nodes and older releases', () => {
  const [first, second] = [nodeWith('a', deployments.bucket), nodeWith('b', '')];
  expect(settingConditions([first, second])).toMatchObject([{ message: expect.stringContaining('in --store') }]);
  expect(settingConditions([first, { ...second, isOnline: false }, { ...second, capabilities: [] }])).toEqual([]);
});
