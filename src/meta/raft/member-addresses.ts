// Where the members of a group are. The group records each member's address, but it can change that record only with a quorum, which
// members that have moved cannot form at their old addresses. So what a member reports about itself counts before the record: in the
// hail of its stream, or in response to a hello at an address from `--peers` or `--join`. The member then has the record corrected.

import { sleep } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import type { NodeId } from '../../lib/raft/node-id.js';
import type { Group } from './group.js';
import { askForChange, identify, type PeerWay } from './peer-calls.js';
import type { MemberRequest } from './peer-service.js';

export class MemberAddresses {
  readonly #group: () => Group | undefined;
  /** Each with the address that the group had recorded at that time: a newer record replaces the report. */
  readonly #reported = new Map<NodeId, { readonly address: string; readonly recorded: string | undefined }>();

  constructor(group: () => Group | undefined) {
    this.#group = group;
  }

  of(id: NodeId): string | undefined {
    const [recorded, reported] = [this.#recorded(id), this.#reported.get(id)];
    return reported !== undefined && reported.recorded === recorded ? reported.address : recorded;
  }

  report(id: NodeId, address: string): void {
    this.#reported.set(id, { address, recorded: this.#recorded(id) });
  }

  #recorded(id: NodeId): string | undefined {
    return this.#group()?.members.find((member) => member.id === id)?.address;
  }
}

export interface OwnAddressDeps {
  /** `self` has the address that the flags of this start give. */
  readonly way: PeerWay;
  readonly group: () => Group;
  /** Addresses from `--peers` and `--join`. */
  readonly hints: readonly string[];
  readonly logger: { warn(fields: object, message: string): void; info(fields: object, message: string): void };
}

/**
 * The address of a node that starts again. `isAdvertised`: the operator has given it. `failed_precondition` if another process is
 * running as this node, which must be found out before this one votes.
 */
export async function chooseOwnAddress(
  { way, group, hints, logger }: OwnAddressDeps,
  { incarnation, isAdvertised }: { readonly incarnation: string; readonly isAdvertised: boolean },
): Promise<string> {
  const { id, name, address } = way.self;
  const { members } = group();
  const recorded = members.find((member) => member.id === id)?.address;
  if (recorded === undefined) return address;
  const asked = new Set([...members.map((member) => member.address), ...hints]);
  const found = await identify(way, asked);
  // The others may know of a move that came after this directory was copied.
  const elsewhere = found.flatMap((peer) => peer.members).filter((one) => one.id === id && !asked.has(one.address));
  found.push(...(await identify(way, new Set(elsewhere.map((member) => member.address)))));
  const own = found.filter(({ member }) => member.id === id);
  const twin = own.find((process) => process.incarnation !== incarnation);
  if (twin !== undefined) {
    throw new CairnError(
      'failed_precondition',
      `${name} is already running at ${twin.at}, and this data directory is a copy of that node's: to add a node, start it ` +
        `with an empty directory, another --node-id and --join ${twin.at}; to move ${name}, stop it first`,
    );
  }
  const isStillThere = own.some(({ at }) => at === recorded);
  const isWildcard = /^(0\.0\.0\.0|\[?::\]?):\d+$/.test(address);
  // The recorded address may be a host name that the certificate of this node is made for.
  const chosen = !isAdvertised && (isStillThere || isWildcard) ? recorded : address;
  if (chosen === recorded && !isStillThere) {
    logger.warn({}, `${name} cannot reach itself at ${recorded}: if it has moved, give --peer-advertise HOST:PORT`);
  }
  return chosen;
}

export interface FollowAddressesDeps extends OwnAddressDeps {
  readonly addresses: MemberAddresses;
  readonly hasLeader: () => boolean;
  readonly versionMax: number;
  readonly change: (changes: readonly MemberRequest[]) => Promise<unknown>;
}

/** Looks for the members at the hints while there is no leader, and keeps the group's record of this node right. Never rejects. */
export async function followAddresses(deps: FollowAddressesDeps): Promise<void> {
  const { way, group, hints, addresses, hasLeader, change, logger } = deps;
  const { self, signal, clock } = way;
  let lastFailure: string | undefined;
  while (!signal.aborted) {
    for (const { member } of hasLeader() ? [] : await identify(way, new Set(hints))) {
      addresses.report(member.id, member.address);
    }
    const { members, groupId } = group();
    const recorded = members.find(({ id }) => id === self.id)?.address ?? self.address;
    if (recorded !== self.address) {
      // The leader cannot reach a learner that has moved, so only another member can pass the request on.
      const others = members.flatMap(({ id }) => (id === self.id ? [] : (addresses.of(id) ?? [])));
      const changes = [{ kind: 'update', member: self, versionMax: deps.versionMax }] as const;
      try {
        await (hasLeader() || others.length === 0 ? change(changes) : askForChange(way, others, groupId, changes));
        logger.info({}, `the address of ${self.name} has changed from ${recorded} to ${self.address}`);
      } catch (err) {
        const message = `the group has not recorded yet that ${self.name} has moved from ${recorded} to ${self.address}`;
        if (String(err) !== lastFailure && !signal.aborted) logger.warn({ err }, message);
        lastFailure = String(err);
      }
    }
    await sleep(clock, limits.raftAddressMilliseconds, signal);
  }
}
