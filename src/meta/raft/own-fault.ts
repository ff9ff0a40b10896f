// Finds out whether a node has no leader through its own fault. Its peers are then silent although they are healthy, and a recovery
// from a lost quorum would discard their data.

import { sleep } from '../../base/clock.js';
import { errorCode } from '../../base/errors.js';
import type { Member } from './group.js';
import type { FollowAddressesDeps } from './member-addresses.js';
import { identify, requestChange } from './peer-calls.js';

/** Interval of the checks, while peers are silent. */
const raftOwnFaultMilliseconds = 500;

export interface OwnFault {
  readonly kind: 'removed' | 'unreachable';
  readonly message: string;
  readonly advice: string;
}

export interface OwnFaultDeps
  extends Pick<FollowAddressesDeps, 'context' | 'group' | 'hints' | 'addresses' | 'versionMax'> {
  /** The names of the voters that send nothing. Empty while there is a leader. */
  silentPeers(): readonly string[];
  /** Called after each check. */
  onResult(fault: OwnFault | undefined): void;
}

/** Runs until the node closes. Never rejects. */
export async function watchOwnFault(deps: OwnFaultDeps): Promise<void> {
  const { signal, clock } = deps.context;
  let previous: OwnFault | undefined;
  while (!signal.aborted) {
    const fault = deps.silentPeers().length > 0 ? await findOwnFault(deps) : undefined;
    // One check may be misled by a late response, or by a new leader that has yet to apply its log.
    deps.onResult(fault?.kind === previous?.kind ? fault : undefined);
    previous = fault;
    await sleep(clock, raftOwnFaultMilliseconds, signal);
  }
}

async function findOwnFault(deps: OwnFaultDeps): Promise<OwnFault | undefined> {
  const { context, group, hints, addresses, silentPeers } = deps;
  const { self } = context;
  const recorded = group().members.flatMap(({ id }) => addresses.of(id) ?? []);
  const found = await identify(context, new Set([self.address, ...recorded, ...hints]));
  const isSelf = ({ id }: Member) => id === self.id;
  const refusing = found.filter(({ member, members }) => !isSelf(member) && !members.some(isSelf)).map(({ at }) => at);
  if (refusing.length > 0 && (await isRemoved(deps, refusing))) {
    return {
      kind: 'removed',
      message: 'this node was removed from the group',
      advice: 'to add it again, start it with an empty data directory and --join',
    };
  }
  const running = silentPeers().filter((name) => found.some(({ member }) => member.name === name));
  if (running.length === 0 || found.some(({ at, member }) => at === self.address && isSelf(member))) return undefined;
  return {
    kind: 'unreachable',
    message: `${self.name} reaches ${running.join(', ')}, but does not respond at its own peer address ${self.address}`,
    advice: 'correct its own entry in --peers, or give --peer-advertise HOST:PORT, and restart it',
  };
}

/** A peer that lags may not know a new member either, so only the leader's refusal counts. */
function isRemoved({ context, group, versionMax }: OwnFaultDeps, peers: readonly string[]): Promise<boolean> {
  const changes = [{ kind: 'update', member: context.self, versionMax }] as const;
  return requestChange(context, peers, group().groupId, changes).then(
    () => false,
    (error: unknown) => errorCode(error) === 'not_found',
  );
}
