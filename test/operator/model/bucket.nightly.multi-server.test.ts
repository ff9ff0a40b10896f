import { afterAll, beforeAll } from 'vitest';
import { etcdProgram } from '../../support/etcd.js';
import { type Minio, minioProgram, startMinio } from '../../support/minio.js';
import { describeWith } from '../../support/shared.js';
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
