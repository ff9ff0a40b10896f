// Calls a node's peer port from outside its Raft group.

import { type Client, createClient } from '@connectrpc/connect';
import { createGrpcTransport, Http2SessionManager } from '@connectrpc/connect-node';
import { PeerService } from '../../../src/gen/cairn/raft/v1/peer_service_pb.js';

export async function withPeerClient<T>(
  address: string,
  work: (client: Client<typeof PeerService>) => Promise<T>,
): Promise<T> {
  const baseUrl = `http://${address}`;
  const sessionManager = new Http2SessionManager(baseUrl);
  try {
    return await work(createClient(PeerService, createGrpcTransport({ baseUrl, sessionManager })));
  } finally {
    sessionManager.abort();
  }
}
