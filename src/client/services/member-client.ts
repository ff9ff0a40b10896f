// The members of the Raft group behind a server, over MemberService: for admins.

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

  /** Throws `unimplemented` if no Raft group keeps the metadata. */
  async list(signal?: AbortSignal): Promise<readonly Member[]> {
    return (await called(this.#service.listMembers({}, { ...(signal && { signal }) }))).members;
  }

  /** Removes a member for good, and returns those that are left. Throws `not_found` if no member has that name. */
  async remove(nodeId: string): Promise<readonly Member[]> {
    return (await called(this.#service.removeMember({ nodeId }))).members;
  }

  /** Throws `failed_precondition` if the server does not lead, or that member has no vote. */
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
    throw new CairnError('unimplemented', 'this server has no group of nodes: cairn serve --meta raft starts one', {
      cause,
    });
  }
}
