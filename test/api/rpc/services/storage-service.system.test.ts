// Numbered files over the wire, with the schema from hugo's API document.

import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createFileRegistry, fromBinary } from '@bufbuild/protobuf';
import { FileDescriptorSetSchema } from '@bufbuild/protobuf/wkt';
import { afterAll, beforeAll } from 'vitest';
import type { StorageService } from '../../../../src/gen/hugo/v1/storage/storage_pb.js';
import { projectRoot } from '../../../support/runner/project-root.js';
import { describeShared } from '../../../support/runner/shared.js';
import { type Served, serve, WatchedStore } from '../../../support/servers/served.js';
import { storageSuite } from './storage-suite.js';

let served: Served;
beforeAll(async () => {
  served = await serve(new WatchedStore());
});
afterAll(() => served.server.close());

describeShared("StorageService by hugo's document", 'contracts/hugo-storage-api.md', (path) => {
  let service: typeof StorageService;
  beforeAll(() => {
    const directory = mkdtempSync(join(tmpdir(), 'cairn-hugo-'));
    try {
      const [, schema] = /```protobuf\n(.*?)```/s.exec(readFileSync(path, 'utf8'))!;
      writeFileSync(join(directory, 'storage.proto'), schema!);
      const buf = join(projectRoot, 'node_modules/.bin/buf');
      const built = execFileSync(buf, ['build', directory, '--as-file-descriptor-set', '-o', '-']);
      const registry = createFileRegistry(fromBinary(FileDescriptorSetSchema, built));
      service = registry.getService('hugo.v1.storage.StorageService') as typeof StorageService;
    } finally {
      rmSync(directory, { recursive: true });
    }
  });
  storageSuite(
    () => served.url,
    () => service,
    200n,
  );
});
