// `npm run demo`: a tour on real files with a temporary server. It first acts like a build cache client (find missing
// blobs, upload them, read a range), then syncs a directory. All data is deleted on exit.

import { glob, mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type CairnClient, connect, type Digest, digestBlob, formatHash } from 'cairn';
import { startServer } from 'cairn/server';
import { project } from '../project.js';
import { demoTrees } from './demo-trees.js';

// No process that starts from here may query a real instance metadata service.
process.env.AWS_EC2_METADATA_DISABLED = 'true';

interface DemoFile {
  /** Relative to the repository root. */
  readonly path: string;
  readonly bytes: Uint8Array;
  readonly digest: Digest;
}

async function readFiles(): Promise<DemoFile[]> {
  const files: DemoFile[] = [];
  for await (const path of glob('{src,proto}/**/*.*', { cwd: project })) {
    const bytes = await readFile(join(project, path));
    files.push({ path, bytes, digest: digestBlob(bytes) });
  }
  return files;
}

/** Uploads the missing files and prints statistics. */
async function put(client: CairnClient, files: readonly DemoFile[]): Promise<void> {
  const start = performance.now();
  const items = files.map(({ digest, bytes }) => ({ digest, open: () => bytes }));
  const { uploadedCount, uploadedBytes, presentCount } = await client.putMany(items);
  const milliseconds = Math.round(performance.now() - start);
  say(`   uploaded ${uploadedCount} blobs (${kib(uploadedBytes)}), ${presentCount} already stored, ${milliseconds} ms`);
}

async function walkThrough(client: CairnClient): Promise<void> {
  const files = await readFiles();
  const digests = new Map(files.map(({ digest }) => [formatHash(digest.hash), digest]));
  const size = files.reduce((sum, { bytes }) => sum + bytes.length, 0);
  say(`2. Hash the files in src/ and proto/ of this checkout: ${files.length} files, ${kib(size)}`);
  say(`   ${files[0]!.path} is ${formatHash(files[0]!.digest.hash)}`);
  say(`   ${digests.size} distinct blobs; equal files have equal digests, so they are stored once`);

  say('3. Negotiate: send the digests and ask which are missing');
  say(`   ${(await client.missing([...digests.values()])).length} of ${digests.size} are missing`);
  say('4. Put: upload what is missing');
  await put(client, files);

  say('5. Negotiate again');
  say(`   ${(await client.missing([...digests.values()])).length} of ${digests.size} are missing`);
  say('6. Put again: nothing is left to send');
  await put(client, files);

  const file = files.find(({ path }) => path.endsWith('blob-store.ts')) ?? files[0]!;
  const range = { start: 3, length: 60 };
  const pieces = await Array.fromAsync(client.get(file.digest, range));
  say(`7. Read ${range.length} bytes from offset ${range.start} of ${file.path}`);
  say(`   "${Buffer.concat(pieces).toString()}"`);

  const read = await client.readBatch(files.map(({ digest }) => digest));
  const same = files.filter(({ bytes }, i) => read[i] !== undefined && Buffer.compare(bytes, read[i]) === 0);
  say('8. Read everything back and compare');
  say(`   ${same.length} of ${files.length} files are the same, byte for byte`);
  if (same.length !== files.length) throw new Error('a blob came back changed');
}

function kib(bytes: number): string {
  return `${(bytes / 1024).toFixed(0)} KiB`;
}

function say(line: string): void {
  console.log(line);
}

async function demo(): Promise<void> {
  const directory = await mkdtemp(join(tmpdir(), 'cairn-demo-'));
  try {
    const server = await startServer({ data: join(directory, 'data'), logLevel: 'silent' });
    try {
      const { url } = server;
      say(`1. Start a temporary server at ${url}, with its data in ${directory}`);
      const client = connect(url);
      try {
        await walkThrough(client);
      } finally {
        client.close();
      }
      await demoTrees({ url, source: join(project, 'src'), scratch: directory, say });
    } finally {
      await server.close();
    }
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
  say('12. Stop the server and remove its data');
  say('');
  say('Next: `npm start` runs a persistent server and prints commands to try.');
}

await demo();
