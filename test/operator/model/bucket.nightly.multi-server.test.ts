import { afterAll, beforeAll } from 'vitest';
import { type Minio, minioProgram, startMinio } from '../../support/bucket/minio.js';
import { etcdProgram } from '../../support/metadata/etcd.js';
import { describeWith } from '../../support/runner/shared.js';
import { bucket } from '../bucket.js';
import { describeModel } from './model-rounds.js';

describeWith('with etcd and MinIO', 'etcd and minio', etcdProgram && minioProgram, (program) => {
  let minio: Minio;

  beforeAll(async () => {
    minio = await startMinio(program);
  });

  afterAll(() => minio.stop());

  describeModel('a bucket', 2, (directory, seed) => bucket('etcd', minio, directory, `round-${seed}`));
});
