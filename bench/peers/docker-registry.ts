// Starts docker-registry, which stores each image layer in a file named by SHA-256, with a link in its repository;
// undefined if it is not installed. Before acknowledging a write it syncs the files but not the directories.

import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { freePorts } from '../../test/support/free-ports.js';
import { type ServerProcess, spawnPeer } from '../processes.js';

export const registryDurability = 'docker-registry syncs the files but not their directories, and hashes with SHA-256';

/** `url` is the prefix of blob URLs. */
export interface Registry extends ServerProcess {
  /** Returns a single-use URL for a PUT of the blob with this hex SHA-256. */
  startUpload(sha256: string): Promise<string>;
}

const repository = 'v2/bench/blobs';

export async function spawnRegistry(directory: string): Promise<Registry | undefined> {
  await mkdir(directory, { recursive: true });
  const config = join(directory, 'config.yml');
  const address = `127.0.0.1:${(await freePorts(1))[0]}`;
  const storage = { filesystem: { rootdirectory: join(directory, 'data') } };
  const log = { level: 'error', accesslog: { disabled: true } };
  // JSON is YAML, too.
  await writeFile(config, JSON.stringify({ version: '0.1', log, storage, http: { addr: address } }));
  const server = await spawnPeer('docker-registry', ['serve', config], `http://${address}/v2/`);
  return (
    server && {
      ...server,
      url: `http://${address}/${repository}`,
      async startUpload(sha256) {
        const response = await fetch(`http://${address}/${repository}/uploads/`, { method: 'POST' });
        await response.arrayBuffer();
        const location = response.headers.get('location');
        if (location === null) throw new Error(`the registry did not start an upload: ${response.status}`);
        return `${location}&digest=sha256:${sha256}`;
      },
    }
  );
}
