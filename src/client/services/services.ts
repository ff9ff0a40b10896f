// The generated RPC clients. This module imports Connect, so it is loaded on first use.

import { type Client, createClient, type Transport } from '@connectrpc/connect';
import { AccountService } from '../../gen/cairn/v1/account_service_pb.js';
import { BlobService } from '../../gen/cairn/v1/blob_service_pb.js';

export interface Services {
  readonly blobs: Client<typeof BlobService>;
  readonly accounts: Client<typeof AccountService>;
}

export function createServices(transport: Transport): Services {
  return {
    blobs: createClient(BlobService, transport),
    accounts: createClient(AccountService, transport),
  };
}
