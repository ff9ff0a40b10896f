// Writes a sequence of operations in order, batched into as few transactions as possible.

import { metadataLimits } from '../base/limits/metadata.js';
import type { KvStore, Operation } from './kv.js';

export class TxnWriter {
  #operations: Operation[] = [];
  #bytes = 0;

  constructor(private readonly kv: Pick<KvStore, 'txn'>) {}

  async add(operation: Operation): Promise<void> {
    const bytes =
      operation.kind === 'put' ? operation.key.length + operation.value.length : metadataLimits.kvKeyBytesMax;
    const isFull = this.#operations.length === metadataLimits.kvOperationsCountMax;
    if (isFull || this.#bytes + bytes + metadataLimits.kvOperationBytes > metadataLimits.kvTxnBytesMax)
      await this.end();
    this.#operations.push(operation);
    this.#bytes += bytes + metadataLimits.kvOperationBytes;
  }

  async end(): Promise<void> {
    if (this.#operations.length > 0) await this.kv.txn({ success: this.#operations });
    this.#operations = [];
    this.#bytes = 0;
  }
}
