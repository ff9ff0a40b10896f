// Configuration changes against published test tables.

import { expect, it } from 'vitest';
import {
  type ChangedConfiguration,
  type ConfigRefusal,
  enterJoint,
  leaveJoint,
  simpleChange,
} from '../../../src/lib/raft/config-change.js';
import { type Configuration, emptyConfiguration } from '../../../src/lib/raft/configuration.js';
import { followConfiguration, type Progress } from '../../../src/lib/raft/progress.js';
import { type DataDrivenFile, readDataDriven } from '../../support/runner/data-driven.js';
import { describeShared } from '../../support/runner/shared.js';
import { changes } from './member-changes.js';

describeShared('published tables of changes', 'vectors/etcd-raft/confchange', (directory) => {
  for (const file of readDataDriven(directory)) it(file.name, () => replay(file));
});

/** The tables' messages for each refusal. */
const words: Record<ConfigRefusal, Record<string, string>> = {
  already_joint: {
    simple: "can't apply simple config change in joint config",
    'enter-joint': 'config is already joint',
  },
  not_joint: { 'leave-joint': "can't leave a non-joint config" },
  no_voters: { simple: 'removed all voters', 'enter-joint': 'removed all voters' },
  no_voters_before: { 'enter-joint': "can't make a zero-voter config joint" },
  needs_joint: { simple: 'more than one voter changed without entering joint config' },
};

function replay({ cases }: DataDrivenFile): void {
  let configuration = emptyConfiguration;
  const progress = new Map<number, Progress>();
  let automatic = false;
  cases.forEach(({ name, command, args, input, want }, lastIndex) => {
    const wanted = changes(input.join(' '));
    const commands: Record<string, () => ChangedConfiguration> = {
      simple: () => simpleChange(configuration, wanted),
      'enter-joint': () => enterJoint(configuration, wanted),
      'leave-joint': () => leaveJoint(configuration),
    };
    const changed = commands[command]!();
    if (changed.refused !== undefined) {
      expect(words[changed.refused][command], name).toBe(want.join('\n'));
      return;
    }
    configuration = changed.configuration;
    // Cairn always leaves a joint configuration automatically; in the tables that is optional.
    automatic = args.get('autoleave')?.[0] === 'true';
    followConfiguration(progress, configuration, lastIndex);
    expect(show(configuration, progress, automatic), name).toEqual(want);
  });
}

function show(configuration: Configuration, progress: ReadonlyMap<number, Progress>, automatic: boolean): string[] {
  const { voters, outgoing, learners, learnersNext } = configuration;
  const list = (ids: readonly number[]) => `(${ids.join(' ')})`;
  let first = `voters=${list(voters)}`;
  if (outgoing.length > 0) first += `&&${list(outgoing)}`;
  if (learners.length > 0) first += ` learners=${list(learners)}`;
  if (learnersNext.length > 0) first += ` learners_next=${list(learnersNext)}`;
  if (automatic) first += ' autoleave';
  const members = [...progress].sort(([a], [b]) => a - b);
  return [
    first,
    ...members.map(([id, { match, next }]) => {
      return `${id}: StateProbe match=${match} next=${next}${learners.includes(id) ? ' learner' : ''}`;
    }),
  ];
}
