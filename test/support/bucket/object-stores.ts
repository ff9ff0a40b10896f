// The real object stores that the S3 client is tested against.

import { minioProgram, startMinio } from './minio.js';
import { startSeaweed, weedProgram } from './seaweedfs.js';

export const objectStores = [
  { title: 'SeaweedFS', needs: 'weed', found: weedProgram, start: startSeaweed },
  { title: 'MinIO', needs: 'minio', found: minioProgram, start: startMinio },
];
