// The blob client plus the administration APIs, for Node and browsers.

import { BlobClient } from './blob-client.js';
import type { AccessClient } from './services/access-client.js';
import type { AccountClient } from './services/account-client.js';
import type { ClusterClient } from './services/cluster-client.js';
import type { MemberClient } from './services/member-client.js';
import type { RetentionClient } from './services/retention-client.js';
import type { ScrubClient } from './services/scrub-client.js';

export class ManagingClient extends BlobClient {
  /** Returns the client for accounts and tokens. */
  async accounts(): Promise<AccountClient> {
    const { AccountClient } = await import('./services/account-client.js');
    return new AccountClient(async () => (await this.services()).accounts);
  }

  /** Returns the client for signed links and the settings of namespaces. */
  async access(): Promise<AccessClient> {
    const { AccessClient } = await import('./services/access-client.js');
    return new AccessClient(await this.generated(), this.serverUrl);
  }

  /** Returns the client for the cluster's nodes. */
  async cluster(): Promise<ClusterClient> {
    const { ClusterClient } = await import('./services/cluster-client.js');
    return new ClusterClient(await this.generated());
  }

  /** Returns the client for the membership of the metadata Raft group, if there is one. */
  async members(): Promise<MemberClient> {
    const { MemberClient } = await import('./services/member-client.js');
    return new MemberClient(await this.generated());
  }

  /** Returns the client for pins, holds, leases and garbage collection. */
  async retention(): Promise<RetentionClient> {
    const { RetentionClient } = await import('./services/retention-client.js');
    return new RetentionClient(await this.generated());
  }

  /** Returns the client for scrubbing and damaged blobs. */
  async scrub(): Promise<ScrubClient> {
    const { ScrubClient } = await import('./services/scrub-client.js');
    return new ScrubClient(await this.generated());
  }
}
