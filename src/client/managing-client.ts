// Blobs and trees, and what the owners of a server need to look after it, in Node and in browsers.

import { BlobClient } from './blob-client.js';
import type { AccountClient } from './services/account-client.js';
import type { ClusterClient } from './services/cluster-client.js';
import type { MemberClient } from './services/member-client.js';
import type { RetentionClient } from './services/retention-client.js';
import type { ScrubClient } from './services/scrub-client.js';

export class ManagingClient extends BlobClient {
  /** Accounts and tokens of the server. */
  async accounts(): Promise<AccountClient> {
    const { AccountClient } = await import('./services/account-client.js');
    return new AccountClient(async () => (await this.services()).accounts);
  }

  /** The nodes of the server's cluster. */
  async cluster(): Promise<ClusterClient> {
    const { ClusterClient } = await import('./services/cluster-client.js');
    return new ClusterClient(await this.generated());
  }

  /** The members of the Raft group that keeps the server's metadata, if one does. */
  async members(): Promise<MemberClient> {
    const { MemberClient } = await import('./services/member-client.js');
    return new MemberClient(await this.generated());
  }

  /** What the server keeps, and why. */
  async retention(): Promise<RetentionClient> {
    const { RetentionClient } = await import('./services/retention-client.js');
    return new RetentionClient(await this.generated());
  }

  /** How the server looks at old blobs, and what it has found. */
  async scrub(): Promise<ScrubClient> {
    const { ScrubClient } = await import('./services/scrub-client.js');
    return new ScrubClient(await this.generated());
  }
}
