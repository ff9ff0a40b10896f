// Finds an open upload in any thread of any node, and relays bytes to it. A client's next call may arrive anywhere. Nothing
// records where an upload is, so the main thread asks its workers and the other nodes.

import { resultWithin } from '../../base/async/result-within.js';
import type { Clock } from '../../base/clock.js';
import type { WriteResult } from '../../base/store/blob-store.js';
import {
  type FoundUpload,
  type PartSender,
  type UploadFinder,
  type UploadHolder,
  type UploadPlace,
  type UploadStatus,
  unknownUpload,
} from './open-uploads.js';

/** How long a new upload waits to learn whether another node has an earlier attempt. */
export const peerQueryMillisecondsMax = 1000;

/** The uploads of all threads of this node. */
class NodeUploads implements UploadHolder {
  readonly #holders = new Set<UploadHolder>();

  /** Returns a function that removes the holder. */
  add(holder: UploadHolder): () => void {
    this.#holders.add(holder);
    return () => this.#holders.delete(holder);
  }

  async status(name: string): Promise<UploadStatus | undefined> {
    return (await this.#find(name))?.status;
  }

  async append(name: string, offset: number, piece: Uint8Array): Promise<WriteResult | undefined> {
    return (await this.#holderOf(name)).append(name, offset, piece);
  }

  async finish(name: string): Promise<WriteResult> {
    return (await this.#holderOf(name)).finish(name);
  }

  partSenders(): Promise<PartSender[]> {
    return sendersOf([...this.#holders]);
  }

  async #holderOf(name: string): Promise<UploadHolder> {
    const found = await this.#find(name);
    if (found === undefined) throw unknownUpload();
    return found.holder;
  }

  /** After a restart from the beginning, two threads may have the upload. The one with more bytes continues. */
  async #find(name: string): Promise<{ holder: UploadHolder; status: UploadStatus } | undefined> {
    // A thread that fails to respond has exited, and its uploads with it.
    const ask = async (holder: UploadHolder) => {
      const status = await holder.status(name).catch(() => undefined);
      return status === undefined ? [] : [{ holder, status }];
    };
    const found = (await Promise.all([...this.#holders].map(ask))).flat();
    return found.sort((one, other) => other.status.receivedBytes - one.status.receivedBytes)[0];
  }
}

export interface UploadPeers {
  /** The other nodes that are online. */
  list(): readonly string[];
  /** Throws `unavailable` for an unknown node. */
  uploadsOf(nodeId: string): UploadHolder;
}

export class UploadRouter implements UploadFinder {
  readonly local = new NodeUploads();
  /** The nodes that were late for a query, and have responded to none since. */
  readonly #silent = new Set<string>();

  constructor(
    private readonly peers: UploadPeers,
    private readonly clock: Pick<Clock, 'after'>,
  ) {}

  async find(name: string, start: number): Promise<FoundUpload | undefined> {
    const status = await this.local.status(name);
    let best: FoundUpload | undefined = status && { name, ...status };
    const suffices = () => start > 0 && (best?.receivedBytes ?? 0) >= start;
    if (suffices()) return best;
    await new Promise((resolve) => {
      const ask = async (nodeId: string) => {
        const asking = this.#statusAt(nodeId, name);
        // A caller in the middle of an upload would lose its progress, so it waits for as long as the transport does.
        const other = await (start > 0 ? asking : this.#ifPrompt(nodeId, asking));
        if (other && other.receivedBytes > (best?.receivedBytes ?? -1)) best = { name, nodeId, ...other };
        if (suffices()) resolve(undefined);
      };
      void Promise.all(this.peers.list().map(ask)).then(resolve);
    });
    return best;
  }

  /** A node that fails cannot continue the upload either. */
  async #statusAt(nodeId: string, name: string): Promise<UploadStatus | undefined> {
    try {
      const status = await this.peers.uploadsOf(nodeId).status(name);
      this.#silent.delete(nodeId);
      return status;
    } catch {
      return undefined;
    }
  }

  async #ifPrompt(nodeId: string, asking: Promise<UploadStatus | undefined>): Promise<UploadStatus | undefined> {
    if (this.#silent.has(nodeId)) return undefined;
    const response = await resultWithin(
      this.clock,
      peerQueryMillisecondsMax,
      asking.then((status) => ({ status })),
    );
    if (response === undefined) this.#silent.add(nodeId);
    return response?.status;
  }

  async append(place: UploadPlace, offset: number, piece: Uint8Array): Promise<WriteResult | undefined> {
    return this.#holderAt(place).append(place.name, offset, piece);
  }

  async finish(place: UploadPlace): Promise<WriteResult> {
    return this.#holderAt(place).finish(place.name);
  }

  partSenders(): Promise<PartSender[]> {
    return sendersOf([this.local, ...this.peers.list().map((nodeId) => this.peers.uploadsOf(nodeId))]);
  }

  #holderAt({ nodeId }: UploadPlace): UploadHolder {
    return nodeId === undefined ? this.local : this.peers.uploadsOf(nodeId);
  }
}

async function sendersOf(holders: readonly UploadHolder[]): Promise<PartSender[]> {
  return (await Promise.all(holders.map((holder) => holder.partSenders().catch(() => [])))).flat();
}
