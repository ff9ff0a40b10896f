// Tracks the members' addresses. The group records them, but updating the record needs a quorum, which members that
// have moved cannot form at their old addresses. So a member's own report overrides the record: from the first message
// of its stream, or from its response to `Hello` at a `--peers` or `--join` address. The member then has the record
// corrected.

import { sleep } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import type { NodeId } from '../../lib/raft/node-id.js';
import type { Group } from './group.js';
import { identify, type PeerContext, requestChange } from './peer-calls.js';
import type { MemberRequest } from './peer-service.js';

/** How often a leaderless node searches for members at other addresses, and a moved node announces its own. */
const raftAddressMilliseconds = 500;

export class MemberAddresses {
  /** Each report, with the address on record at the time. A newer record supersedes the report. */
  readonly #reported = new Map<NodeId, { readonly address: string; readonly recorded: string | undefined }>();

  constructor(private readonly group: () => Group | undefined) {}

  of(id: NodeId): string | undefined {
    const [recorded, reported] = [this.#recorded(id), this.#reported.get(id)];
    return reported !== undefined && reported.recorded === recorded ? reported.address : recorded;
  }

  report(id: NodeId, address: string): void {
    this.#reported.set(id, { address, recorded: this.#recorded(id) });
  }

  #recorded(id: NodeId): string | undefined {
    return this.group()?.members.find((member) => member.id === id)?.address;
  }
}

export interface OwnAddressDeps {
  /** `self` has the address given by the current flags. */
  readonly context: PeerContext;
  readonly group: () => Group;
  /** Addresses from `--peers` and `--join`. */
  readonly hints: readonly string[];
  readonly logger: { warn(fields: object, message: string): void; info(fields: object, message: string): void };
}

/**
 * Chooses the address of a restarting node. `isAdvertised` means that the operator set it explicitly. Throws
 * `failed_precondition` if another process is running as this node, which must be detected before this one votes.
 */
export async function chooseOwnAddress(
  { context, group, hints, logger }: OwnAddressDeps,
  { incarnation, isAdvertised }: { readonly incarnation: string; readonly isAdvertised: boolean },
): Promise<string> {
  const { id, name, address } = context.self;
  const { members } = group();
  const recorded = members.find((member) => member.id === id)?.address;
  if (recorded === undefined) return address;
  const probed = new Set([...members.map((member) => member.address), ...hints]);
  const found = await identify(context, probed);
  // The other members may know of a move that happened after this directory was copied.
  const elsewhere = found.flatMap((peer) => peer.members).filter((one) => one.id === id && !probed.has(one.address));
  found.push(...(await identify(context, new Set(elsewhere.map((member) => member.address)))));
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
  // Prefer the recorded address: it may be the host name in this node's certificate.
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

/** Probes the hints for members while leaderless, and keeps this node's recorded address current. Never rejects. */
export async function followAddresses(deps: FollowAddressesDeps): Promise<void> {
  const { context, group, hints, addresses, hasLeader, change, logger } = deps;
  const { self, signal, clock } = context;
  let lastFailure: string | undefined;
  while (!signal.aborted) {
    for (const { member } of hasLeader() ? [] : await identify(context, new Set(hints))) {
      addresses.report(member.id, member.address);
    }
    const { members, groupId } = group();
    const recorded = members.find(({ id }) => id === self.id)?.address ?? self.address;
    if (recorded !== self.address) {
      // The leader cannot reach a learner that has moved, so another member must forward the request.
      const others = members.flatMap(({ id }) => (id === self.id ? [] : (addresses.of(id) ?? [])));
      const changes = [{ kind: 'update', member: self, versionMax: deps.versionMax }] as const;
      try {
        await (hasLeader() || others.length === 0 ? change(changes) : requestChange(context, others, groupId, changes));
        logger.info({}, `the address of ${self.name} has changed from ${recorded} to ${self.address}`);
      } catch (err) {
        const message = `the move of ${self.name} from ${recorded} to ${self.address} is not recorded yet; retrying`;
        if (String(err) !== lastFailure && !signal.aborted) logger.warn({ err }, message);
        lastFailure = String(err);
      }
    }
    await sleep(clock, raftAddressMilliseconds, signal);
  }
}
