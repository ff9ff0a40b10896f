// An open blob with several copies. Each read goes to the nearest node; when that fails or stalls, the next one gives the same range.
// So a reader notices nothing when a node is lost in the middle.

import type { BlobHandle } from '../../../base/blob-store.js';
import type { Digest } from '../../../base/digest.js';
import { assert, CairnError, errorCode } from '../../../base/errors.js';
import type { ByteRange } from '../../../base/range.js';
import { firstToSucceed } from '../peers/first-to-succeed.js';
import type { Hedges } from '../peers/hedges.js';

export interface ReplicatedHandleDeps {
  readonly self: string;
  /** Where the blob was found, and its open handle there. */
  readonly first: { readonly nodeId: string; readonly handle: BlobHandle };
  /** Where else it may be, the nearest first. */
  readonly others: readonly string[];
  openAt(nodeId: string): Promise<BlobHandle | undefined>;
  readonly hedges: Hedges;
  /** A node's copy is damaged or gone. */
  onLost(nodeId: string): void;
}

export class ReplicatedHandle implements BlobHandle {
  readonly digest: Digest;
  readonly #deps: ReplicatedHandleDeps;
  readonly #handles = new Map<string, Promise<BlobHandle | undefined>>();
  /** Those that a read has failed on. Others may still be reading. */
  readonly #spent: Promise<BlobHandle | undefined>[] = [];
  /** The node that answered last comes first. */
  #nodes: readonly string[];
  #isClosed = false;

  constructor(deps: ReplicatedHandleDeps) {
    const { nodeId, handle } = deps.first;
    this.#deps = deps;
    this.digest = handle.digest;
    this.#handles.set(nodeId, Promise.resolve(handle));
    this.#nodes = [nodeId, ...deps.others];
  }

  get localPath(): string | undefined {
    const { self, first } = this.#deps;
    return first.nodeId === self ? first.handle.localPath : undefined;
  }

  async read(range: ByteRange, scratch?: Uint8Array): Promise<Uint8Array> {
    assert(!this.#isClosed, 'a closed handle is not read');
    const { self, hedges } = this.#deps;
    const isHere = this.#nodes[0] === self;
    const ways = this.#nodes.map((nodeId, index) => async () => {
      // Two reads at once must not share memory. No other read begins while this node's own is under way.
      const read = () => this.#readAt(nodeId, range, isHere && index === 0 ? scratch : undefined);
      const bytes = await (nodeId === self ? read() : hedges.measure(read));
      if (nodeId !== this.#nodes[0]) this.#nodes = [nodeId, ...this.#nodes.filter((other) => other !== nodeId)];
      return bytes;
    });
    return firstToSucceed(ways, { hedge: isHere ? undefined : (callback) => hedges.after(callback) });
  }

  async #readAt(nodeId: string, range: ByteRange, scratch: Uint8Array | undefined): Promise<Uint8Array> {
    const opening = this.#handles.get(nodeId) ?? this.#deps.openAt(nodeId);
    this.#handles.set(nodeId, opening);
    try {
      const handle = await opening;
      if (handle === undefined) throw new CairnError('not_found', `${nodeId} has no copy of this blob`);
      return await handle.read(range, scratch);
    } catch (error) {
      // A later read may find the node well again.
      if (this.#handles.get(nodeId) === opening) this.#handles.delete(nodeId);
      this.#spent.push(opening);
      if (errorCode(error) === 'corrupt') this.#deps.onLost(nodeId);
      throw error;
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    const handles = [...this.#handles.values(), ...this.#spent.splice(0)];
    this.#handles.clear();
    await Promise.all(handles.map((opening) => opening.then((handle) => handle?.close()).catch(() => {})));
  }
}
