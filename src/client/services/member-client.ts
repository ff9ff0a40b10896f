// The client for MemberService, which manages the Raft group's membership. Requires the admin role.

import { type Client, createClient, type Transport } from '@connectrpc/connect';
import { CairnError } from '../../base/errors.js';
import { type Member, MemberService } from '../../gen/cairn/v1/member_service_pb.js';
import { toCairnError } from '../transport/error-codes.js';

export type { Member } from '../../gen/cairn/v1/member_service_pb.js';

export class MemberClient {
  readonly #service: Client<typeof MemberService>;

  /** The caller closes the connection. */
  constructor(transport: Transport) {
    this.#service = createClient(MemberService, transport);
  }

  /** Throws `unimplemented` if the metadata is not stored in a Raft group. */
  async list(signal?: AbortSignal): Promise<readonly Member[]> {
    return (await called(this.#service.listMembers({}, { ...(signal && { signal }) }))).members;
  }

  /** Removes a member permanently, and returns the remaining ones. Throws `not_found` for an unknown member. */
  async remove(nodeId: string): Promise<readonly Member[]> {
    return (await called(this.#service.removeMember({ nodeId }))).members;
  }

  /** Throws `failed_precondition` if the server is not the leader, or the target is not a voter. */
  async transferLeadership(nodeId: string): Promise<void> {
    await called(this.#service.transferLeadership({ nodeId }));
  }
}

async function called<T>(call: Promise<T>): Promise<T> {
  try {
    return await call;
  } catch (cause) {
    const error = toCairnError(cause);
    if (error.code !== 'unimplemented') throw error;
    throw new CairnError(
      'unimplemented',
      'this server is not in a Raft group: start one with cairn serve --meta raft',
      {
        cause,
      },
    );
  }
}
