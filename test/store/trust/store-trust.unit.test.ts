import { expect, it } from 'vitest';
import { systemClock } from '../../../src/base/clock.js';
import { CairnError } from '../../../src/base/errors.js';
import { diskIsFull } from '../../../src/lib/log/disk-reserve.js';
import { textKey } from '../../../src/meta/keys.js';
import type { KvStore } from '../../../src/meta/kv.js';
import { knownMetadataObject } from '../../../src/store/trust/known-metadata.js';
import { type Evidence, StoreTrust } from '../../../src/store/trust/store-trust.js';
import { MemoryObjectStore } from '../../support/bucket/memory-object-store.js';
import { noPause } from '../../support/content/converted-blobs.js';
import { memoryStorage, openMemoryKv } from '../../support/servers/retained.js';

const refused = { code: 'failed_precondition' };
const newer = { id: 'cluster', revision: 5 };

function start(kv: KvStore, evidence: Evidence): StoreTrust {
  const tables = { refuseDamaged: async () => {} };
  return new StoreTrust({ kv, clusterId: 'cluster', nodeId: 'a', evidence, isExternal: true, tables });
}

function disk(loss?: string) {
  const log = {
    loss,
    async acceptLoss() {
      log.loss = undefined;
    },
  };
  return { knownMetadata: memoryStorage(), log };
}

async function overtake(kv: KvStore): Promise<void> {
  for (let i = 0; i < 10; i++) await kv.txn({ success: [{ kind: 'put', key: textKey('a'), value: textKey(`${i}`) }] });
}

it('remembers a rollback across a restart without changing the bucket, until any server trusts the metadata', async () => {
  const kv = await openMemoryKv();
  const knownMetadata = knownMetadataObject(new MemoryObjectStore(), systemClock);
  await knownMetadata.write(newer);
  const bucket = {
    isCurrent: false,
    async untilCurrent() {
      if (!this.isCurrent) throw new Error('superseded');
    },
    isMetadataIncomplete: false,
    throwIfMetadataIncomplete() {},
  };
  const evidence = { knownMetadata, bucket };

  const first = start(kv, evidence);
  await expect(first.check(noPause)).rejects.toMatchObject(refused);
  await overtake(kv);
  await expect(first.acceptMetadata()).rejects.toThrow('superseded');
  await expect(start(kv, evidence).check(noPause)).rejects.toMatchObject(refused);
  expect(await knownMetadata.read()).toEqual(newer);

  bucket.isCurrent = true;
  await start(kv, evidence).acceptMetadata();
  await expect(first.verify()).resolves.toBeUndefined();
});

it('suspends a node without a record when a peer finds a rollback, and lets each node be trusted again', async () => {
  const kv = await openMemoryKv();
  const evidence = disk();
  await evidence.knownMetadata.write(newer);
  const [finder, added] = [start(kv, evidence), start(kv, disk())];
  await added.check(noPause);
  await finder.record();
  await overtake(kv);
  await added.refresh('deletion');
  expect([added.state, added.vetoesDeletes, finder.vetoesDeletes]).toEqual(['metadata-distrusted', false, true]);

  await added.acceptMetadata();
  await expect(finder.check(noPause)).rejects.toMatchObject(refused);
  await expect(added.check(noPause)).resolves.toBeUndefined();
  await finder.acceptMetadata();
  expect(finder.state).toBe('trusted');
});

it('keeps a doubt that it could not record, although the revision has caught up', async () => {
  const kv = await openMemoryKv();
  const evidence = disk();
  await evidence.knownMetadata.write(newer);
  evidence.knownMetadata.write = () => Promise.reject(new CairnError('no_space', 'full'));
  const trust = start(kv, evidence);
  await expect(trust.record()).rejects.toMatchObject({ code: 'no_space' });
  await overtake(kv);
  await expect(trust.verify()).rejects.toMatchObject(refused);
  expect(trust.vetoesDeletes).toBe(true);
});

it('needs one decision for a loss in the log, and another for the metadata', async () => {
  const evidence = disk('a segment is missing');
  await evidence.knownMetadata.write(newer);
  const trust = start(await openMemoryKv(), evidence);
  await trust.record();
  expect(trust.state).toBe('log-lost');
  await trust.acceptLoss();
  expect(trust.state).toBe('metadata-distrusted');
  evidence.log.loss = 'another segment is missing';
  await trust.acceptMetadata();
  await expect(trust.verify()).rejects.toMatchObject(refused);
});

it('checks on a full disk, and still refuses rolled-back metadata there', async () => {
  const { knownMetadata, log } = disk();
  const fail = () => Promise.reject(diskIsFull());
  const trust = start(await openMemoryKv(), {
    log,
    knownMetadata: { read: () => knownMetadata.read(), write: fail, advance: fail },
  });
  await trust.check(noPause);
  await knownMetadata.write(newer);
  await expect(trust.check(noPause)).rejects.toMatchObject(refused);
});
