// A `KeyCommitter` across the thread channel. A small value travels with its key in one call, compressed by the worker.

import type { GatewayDeps } from '../../api/gateway/gateway-deps.js';
import type { Digest } from '../../base/digest.js';
import { TransientMap } from '../../base/memory/transient-map.js';
import { BufferScope } from '../../base/node/buffer-scope.js';
import { freeBuffer } from '../../base/node/buffers.js';
import type { KeyWrite } from '../../names/cache-key/cache-key.js';
import type { CacheKeyWriter } from '../../names/cache-key/cache-key-writer.js';
import type { KeyCommitter, KeyOptions, PendingKey } from '../../names/cache-key/put-value.js';
import { compressPacked, type PackedBlob } from '../../store/cas/writes/packed-blob.js';
import type { Channel } from './channel.js';

/** The methods of `PendingKey` take the id that the worker has given it. */
export interface ValueService extends Pick<CacheKeyWriter, 'delete'>, Pick<GatewayDeps, 'usage'> {
  putPacked(
    name: KeyWrite,
    options: KeyOptions,
    digest: Digest,
    form: PackedBlob['form'],
    buffer: ArrayBuffer,
  ): Promise<void>;
  begin(id: number, name: KeyWrite, options: KeyOptions): Promise<PendingKey['storage']>;
  hold(id: number, value: Digest): void;
  earlyRecord(id: number, value: Digest): ReturnType<PendingKey['earlyRecord']>;
  commit(id: number, value: Digest): Promise<void>;
  close(id: number): void;
}

/** Serves one worker, and closes its pending keys when it has exited. */
export function valueService(
  { keyWriter, usage }: Pick<GatewayDeps, 'keyWriter' | 'usage'>,
  exited: AbortSignal,
): ValueService {
  const pending = new TransientMap<PendingKey>();
  const close = (id: number) => {
    pending.get(id)?.close();
    pending.delete(id);
  };
  exited.addEventListener('abort', () => {
    for (const id of [...pending.ids()]) close(id);
  });
  return {
    usage,
    close,
    delete: (name) => keyWriter.delete(name),
    async putPacked(name, options, digest, form, buffer) {
      const value: PackedBlob = { digest, form, bytes: new Uint8Array(buffer) };
      await keyWriter.putWhole(name, value, options);
      freeBuffer(value.bytes);
    },
    async begin(id, name, options) {
      const key = await keyWriter.begin(name, options);
      pending.set(id, key);
      if (exited.aborted) close(id);
      return key.storage;
    },
    hold: (id, value) => pending.get(id)?.hold(value),
    earlyRecord: (id, value) => pending.get(id)!.earlyRecord(value),
    commit: (id, value) => pending.get(id)!.commit(value),
  };
}

/** A thread has one. `compresses` is whether the main thread writes a small value to its own log alone, and would compress it. */
export function valueProxy(
  channel: Pick<Channel<unknown, { values: ValueService }>, 'proxy' | 'notifier'>,
  compresses: boolean,
): KeyCommitter {
  const [remote, notifier] = [channel.proxy('values'), channel.notifier('values')];
  let lastId = 0;
  return {
    putWhole(name, value, options) {
      const buffers = new BufferScope();
      try {
        const packed: PackedBlob = compresses ? compressPacked(value, buffers) : value;
        const copy = Buffer.allocUnsafeSlow(packed.bytes.length);
        copy.set(packed.bytes);
        return remote.putPacked(name, options, packed.digest, packed.form, copy.buffer);
      } finally {
        buffers.end(true);
      }
    },
    async begin(name, options) {
      const id = ++lastId;
      return {
        storage: await remote.begin(id, name, options),
        // The channel keeps the order, so this precedes the commit of the value.
        hold: (value) => notifier.hold(id, value),
        earlyRecord: (value) => remote.earlyRecord(id, value),
        commit: (value) => remote.commit(id, value),
        close: () => notifier.close(id),
      };
    },
  };
}
