// The generated clients of the services. They load Connect, so this file is loaded with the first call that needs one.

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
