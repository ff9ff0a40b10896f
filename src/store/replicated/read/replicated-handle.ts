// A handle to a replicated blob, with failover and hedged reads. Each read goes to the nearest replica. If that fails
// or stalls, the next replica serves the same range, so the reader does not notice the loss of a node.

import { targetFor } from '../../../base/bytes.js';
import type { Digest } from '../../../base/digest.js';
import { assert, CairnError, errorCode } from '../../../base/errors.js';
import { withBuffer } from '../../../base/node/buffers.js';
import type { ByteRange } from '../../../base/range.js';
import type { BlobHandle } from '../../../base/store/blob-store.js';
import { framesOf } from '../../../lib/zstd/compress-in-steps.js';
import { firstToSucceed } from '../peers/first-to-succeed.js';
import type { Hedges } from '../peers/hedges.js';

export interface ReplicatedHandleDeps {
  readonly self: string;
  readonly first: { readonly nodeId: string; readonly handle: BlobHandle };
  /** The first replica may have missed a delete. Its chunks may then be gone, which is no damage. */
  readonly mayBeDeleted: boolean;
  /** The other nodes that may have the blob, nearest first. */
  readonly others: readonly string[];
  openAt(nodeId: string): Promise<BlobHandle | undefined>;
  readonly hedges: Hedges;
  onLost(nodeId: string): void;
}

export class ReplicatedHandle implements BlobHandle {
  readonly digest: Digest;
  /** Present if the first replica is stored compressed. If that replica fails, another one's bytes are compressed. */
  declare readonly readCompressed?: (range: ByteRange, scratch?: Uint8Array) => Promise<Uint8Array>;
  readonly #handles = new Map<string, Promise<BlobHandle | undefined>>();
  /** Handles on which a read has failed. They stay open until `close`, because other reads may still be using them. */
  readonly #spent: Promise<BlobHandle | undefined>[] = [];
  /** The node that served the last read comes first. */
  #nodes: readonly string[];
  #isClosed = false;

  constructor(private readonly deps: ReplicatedHandleDeps) {
    const { nodeId, handle } = deps.first;
    this.digest = handle.digest;
    this.#handles.set(nodeId, Promise.resolve(handle));
    this.#nodes = [nodeId, ...deps.others];
    const readStored = handle.readCompressed?.bind(handle);
    if (readStored === undefined) return;
    const readCompressed = (range: ByteRange, scratch?: Uint8Array) =>
      readStored(range, scratch).catch(async () => framesOf(await this.read(range)));
    this.readCompressed = readCompressed;
  }

  get localPath(): string | undefined {
    const { self, first } = this.deps;
    return first.nodeId === self ? first.handle.localPath : undefined;
  }

  async read(range: ByteRange, scratch?: Uint8Array): Promise<Uint8Array> {
    assert(!this.#isClosed, 'read from a closed handle');
    const { self, hedges } = this.deps;
    const isHere = this.#nodes[0] === self;
    let result: Uint8Array | undefined;
    // Concurrent attempts must not share a buffer, and a slow one outlasts this read. Only the first to finish fills `scratch`.
    const readApart = (nodeId: string) =>
      withBuffer(range.end - range.start, async (buffer) => {
        const bytes = await this.#readAt(nodeId, range, buffer);
        if (result !== undefined) return result;
        result = targetFor(bytes.length, scratch);
        result.set(bytes);
        return result;
      });
    const attempts = this.#nodes.map((nodeId, index) => async () => {
      // A local first attempt is never hedged.
      const read = () => (isHere && index === 0 ? this.#readAt(nodeId, range, scratch) : readApart(nodeId));
      const bytes = await (nodeId === self ? read() : hedges.measure(read));
      if (nodeId !== this.#nodes[0]) this.#nodes = [nodeId, ...this.#nodes.filter((other) => other !== nodeId)];
      return bytes;
    });
    return firstToSucceed(attempts, { hedge: isHere ? undefined : (callback) => hedges.after(callback) });
  }

  async #readAt(nodeId: string, range: ByteRange, scratch: Uint8Array | undefined): Promise<Uint8Array> {
    const opening = this.#handles.getOrInsertComputed(nodeId, () => this.deps.openAt(nodeId));
    try {
      const handle = await opening;
      if (handle === undefined) throw new CairnError('not_found', `${nodeId} has no replica of this blob`);
      return await handle.read(range, scratch);
    } catch (error) {
      // A later read reopens the blob, since the node may have recovered.
      if (this.#handles.get(nodeId) === opening) this.#handles.delete(nodeId);
      this.#spent.push(opening);
      if (errorCode(error) !== 'corrupt') throw error;
      this.deps.onLost(nodeId);
      if (!this.deps.mayBeDeleted) throw error;
      throw new CairnError('unavailable', `${nodeId} cannot read a blob that may have been deleted: try again`, {
        cause: error,
      });
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    const handles = [...this.#handles.values(), ...this.#spent.splice(0)];
    this.#handles.clear();
    await Promise.all(handles.map((opening) => opening.then((handle) => handle?.close()).catch(() => {})));
  }
}
