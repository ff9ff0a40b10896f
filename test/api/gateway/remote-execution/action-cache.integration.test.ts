// Action results in a full cache. A client that builds without downloading, like Bazel with
// `--remote_download_minimal`, fetches outputs long after the cache hit.

import { create, fromBinary } from '@bufbuild/protobuf';
import { expect, it } from 'vitest';
import { unrestrictedPrincipal } from '../../../../src/api/auth/principal.js';
import type { GatewayReading } from '../../../../src/api/gateway/gateway-deps.js';
import { getActionResult, updateActionResult } from '../../../../src/api/gateway/remote-execution/action-cache.js';
import { type Digest, hashHex } from '../../../../src/base/digest.js';
import { CairnError, errorCode } from '../../../../src/base/errors.js';
import {
  ActionResultSchema,
  GetActionResultRequestSchema,
  UpdateActionResultRequestSchema,
} from '../../../../src/gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import { CacheKeyWriter } from '../../../../src/names/cache-key/cache-key-writer.js';
import { EvictedKeys, shareEvictedKeys } from '../../../../src/names/cache-key/evicted-keys.js';
import { Sha256Store, sha256Digest } from '../../../../src/names/cache-key/sha256-store.js';
import { keepSeconds, withCache } from '../../../support/build-caches/small-cache.js';
import { seededRandom } from '../../../support/simulation/random.js';
import { noWriteHooks } from '../../../support/stores/no-hooks.js';

const toMessage = ({ hash, size }: Digest) => ({ hash: hashHex(hash), sizeBytes: BigInt(size) });
const actionOf = (step: number) => ({ actionDigest: toMessage(sha256Digest(Buffer.from(`action ${step}`))) });

it('evicts the oldest results without delay, and retains all outputs of a hit', () =>
  withCache({ bytesMax: 2 * 2 ** 20 }, async ({ store, local, failures, pass }) => {
    const { keyRecords } = local;
    const keyWriter = new CacheKeyWriter({
      ...noWriteHooks,
      keyRecords,
      store,
      retention: store,
      isShared: () => false,
      sharesLog: () => true,
      clock: { now: () => 1 },
    });
    const deps: Omit<GatewayReading, 'uploads'> = {
      blobs: store,
      keyRecords,
      sha256: new Sha256Store({ store, keyRecords, durability: 'disk' }),
      putValue: (name, value) => keyWriter.put(name, value),
      lfsAccess: { mayBeRecorded: () => false, readersOf: async () => [], async addUploader() {} },
      countLookup() {},
      evictedKeys: new EvictedKeys(shareEvictedKeys(), { now: () => 1 }),
    };
    const random = seededRandom(1);
    const outputs: Uint8Array[][] = [];
    /** This test does not wait for time to pass. */
    const build = async () => {
      const made = [random.bytes(60_000), random.bytes(60_000)];
      const blobs = made.map((bytes) => ({ digest: sha256Digest(bytes), bytes }));
      for (const response of await deps.sha256.writeMany(blobs)) if (response instanceof CairnError) throw response;
      const outputFiles = blobs.map(({ digest }, index) => ({ path: `${index}`, digest: toMessage(digest) }));
      const action = { ...actionOf(outputs.length), actionResult: { outputFiles } };
      await updateActionResult(deps, create(UpdateActionResultRequestSchema, action), unrestrictedPrincipal);
      outputs.push(made);
    };
    const lookUp = (step: number) =>
      getActionResult(deps, create(GetActionResultRequestSchema, actionOf(step)), {
        principal: unrestrictedPrincipal,
        markMiss() {},
        signal: new AbortController().signal,
      }).then((result) => fromBinary(ActionResultSchema, result).outputFiles.length, errorCode);

    pass(keepSeconds + 1);
    for (let step = 0; step < 36; step++) {
      await build();
      pass(30);
    }
    expect(await lookUp(0)).toBe('not_found');
    expect(await lookUp(35)).toBe(2);

    // Look up some of the oldest remaining results, then build a lot.
    const hits: number[] = [];
    for (let step = 1; hits.length < 2; step++) if ((await lookUp(step)) === 2) hits.push(step);
    const others = Array.from({ length: 6 }, (_, index) => hits.at(-1)! + 1 + index);
    expect(others.at(-1)).toBeLessThan(35);
    for (let step = 0; step < 8; step++) {
      await build();
      pass(3);
    }
    for (const step of hits) {
      for (const bytes of outputs[step]!) {
        const handle = await deps.sha256.open(sha256Digest(bytes).hash);
        expect(Buffer.from(await handle!.read({ start: 0, end: bytes.length })).equals(bytes)).toBe(true);
        await handle!.close();
      }
    }
    expect(await Promise.all(others.map(lookUp))).toContain('not_found');
    expect(failures).toEqual([]);
  }));
