// Runs the steps of the shared cases, and returns the results of the TypeScript client.

import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { toLumeoError } from '../../src/api/common/error-map.js';
import { failedToConnect } from '../../src/base/network/failed-to-connect.js';
import type { CairnClient } from '../../src/client/cairn-client.js';
import { connect } from '../../src/client/connect.js';
import { FileClient } from '../../src/client/files/file-client.js';
import type { ResumableSession } from '../../src/client/files/rereadable-session.js';

/** A string, optionally repeated. */
export type Content = string | { readonly repeat: string; readonly times: number };

export interface Step {
  readonly do: string;
  /** The name by which later steps refer to the file or session. A batch has one name per file. */
  readonly as?: string | readonly string[];
  readonly name?: string;
  readonly content?: Content;
  readonly ifExists?: 'version' | 'fail';
  /** The file whose present content an upload requires. */
  readonly ifMatch?: string;
  /** The path of a local file. */
  readonly path?: string;
  readonly file?: string;
  readonly files?: readonly (string | { readonly name: string; readonly content: Content })[];
  readonly session?: string;
  readonly version?: number;
  readonly start?: number;
  readonly length?: number;
  readonly prefix?: string;
  readonly page?: number;
  readonly pageSize?: number;
  readonly size?: number;
  readonly chunkSize?: number;
}

export interface Case {
  readonly addresses: readonly string[];
  readonly options?: {
    readonly compression?: boolean;
    readonly cache?: boolean;
    readonly maxConnections?: number;
    readonly username?: string;
    readonly password?: string;
    readonly token?: string | undefined;
    /** The path of the CA certificate to trust. */
    readonly ca?: string;
  };
  readonly steps: readonly Step[];
}

export function contentOf(given: Content): Buffer {
  return Buffer.from(typeof given === 'string' ? given : given.repeat.repeat(given.times));
}

/** Returns short content unchanged, and the size and hash of longer content. */
export function shown(content: Uint8Array): string {
  if (content.length <= 100) return Buffer.from(content).toString();
  return `${content.length} ${createHash('sha256').update(content).digest('hex')}`;
}

export async function runCase({ addresses, options, steps }: Case): Promise<unknown[]> {
  const client = new FileClient({
    addresses,
    retryIntervalMilliseconds: 200,
    compression: options?.compression,
    maxConnections: options?.maxConnections,
    enableCache: options?.cache,
    user: options?.username,
    password: options?.password,
    token: options?.token,
    ca: options?.ca && readFileSync(options.ca),
  });
  const trees = connect(addresses, { token: options?.token });
  const run = new Run(client, trees);
  const seen: unknown[] = [];
  for (const step of steps) {
    const result = await run.do(step).catch((error: unknown) => ({ error: codeOf(error) }));
    seen.push(result ?? null);
  }
  client.close();
  trees.close();
  return seen;
}

/** The API's numeric error code. Only these tests need one for client-side failures. */
function codeOf(error: unknown): number {
  return failedToConnect(error) ? 3003 : toLumeoError(error, 0).code;
}

class Run {
  readonly #client: FileClient;
  readonly #files = new Map<string, string>();
  readonly #sessions = new Map<string, ResumableSession>();

  constructor(
    client: FileClient,
    private readonly trees: CairnClient,
  ) {
    this.#client = client;
  }

  async do(step: Step): Promise<unknown> {
    const client = this.#client;
    const { name = '', content = '', ifExists, prefix, page, pageSize, version } = step;
    const fileId = this.#idOf(step.file ?? '');
    switch (step.do) {
      case 'upload': {
        const ifMatch = step.ifMatch === undefined ? undefined : await client.info(this.#idOf(step.ifMatch));
        return this.#remember(step, await client.upload(name, contentOf(content), { ifExists, ifMatch }));
      }
      case 'resume': {
        const bytes = contentOf(content);
        return this.#remember(
          step,
          await client.uploadResumable(name, bytes.length, (start) => [bytes.subarray(start)]),
        );
      }
      case 'uploadFile':
        return this.#remember(step, await client.uploadFile(name, step.path!));
      case 'sync':
        return this.#sync(name, content);
      case 'download':
        return shown(await this.#download(fileId, step));
      case 'info': {
        const { file_name, file_size, version, chunk_count } = await client.info(fileId);
        return [file_name, file_size, version, chunk_count];
      }
      case 'list':
        return (await client.list({ prefix, page, pageSize })).files.map(({ file_name }) => file_name);
      case 'versions':
        return (await client.versions(fileId)).versions.map(({ version }) => version);
      case 'restore':
        return (await client.restore(fileId, version!)).version;
      case 'delete':
        return client.delete(fileId);
      case 'uploadBatch':
        return this.#uploadBatch(step);
      case 'downloadBatch':
        return this.#downloadBatch(step.files as readonly string[]);
      default:
        return this.#doSession(step);
    }
  }

  async #doSession({ do: what, as, name = '', content = '', size, chunkSize, session: named }: Step): Promise<unknown> {
    const session = this.#sessions.get(named ?? '');
    switch (what) {
      case 'begin': {
        const options = chunkSize === undefined ? {} : { chunkSize };
        this.#sessions.set(as as string, await this.#client.createUploadSession(name, size!, options));
        return undefined;
      }
      case 'find': {
        const sessions = await this.#client.listUploadSessions();
        this.#sessions.set(as as string, sessions.find(({ fileName }) => fileName === name)!);
        return undefined;
      }
      case 'chunk':
        await session!.uploadChunk(contentOf(content));
        return session!.uploadedSize;
      case 'complete':
        this.#files.set(as as string, (await session!.complete()).file_id);
        return undefined;
      case 'abort':
        return session!.abort();
      case 'sessions':
        return (await this.#client.listUploadSessions()).map((each) => [
          each.fileName,
          each.fileSize,
          each.uploadedSize,
        ]);
    }
    throw new Error(`there is no step ${what}`);
  }

  /** Stores a directory whose only file is `a.txt`. */
  async #sync(name: string, content: Content): Promise<void> {
    const directory = await mkdtemp(join(tmpdir(), 'cairn-cases-'));
    await writeFile(join(directory, 'a.txt'), contentOf(content));
    await this.trees
      .sync(directory, { name: name || undefined, cache: false })
      .finally(() => rm(directory, { recursive: true }));
  }

  /** Only `downloadAll` resumes after a broken connection. */
  async #download(fileId: string, { version, start, length }: Step): Promise<Uint8Array> {
    if (start !== undefined) return this.#client.download(fileId, { version, start, length });
    const pieces: Uint8Array[] = [];
    for await (const piece of this.#client.downloadAll(await this.#client.info(fileId, { version })))
      pieces.push(piece);
    return Buffer.concat(pieces);
  }

  async #uploadBatch({ as, files }: Step): Promise<unknown> {
    const given = files as readonly { name: string; content: Content }[];
    const uploaded = await this.#client.uploadBatch(
      given.map(({ name, content }) => ({ name, content: contentOf(content) })),
    );
    return uploaded.map(({ stored, error }, i) => {
      if (as !== undefined) this.#files.set(as[i]!, stored?.file_id ?? '');
      return error === undefined ? 'stored' : codeOf(error);
    });
  }

  async #downloadBatch(files: readonly string[]): Promise<unknown> {
    const seen: unknown[] = [];
    for await (const { content, error } of this.#client.downloadBatch(files.map((file) => this.#idOf(file)))) {
      seen.push(error === undefined ? await buffer(content).then(shown, codeOf) : codeOf(error));
    }
    return seen;
  }

  /** A name that no step has defined is used as an id. */
  #idOf(name: string): string {
    return this.#files.get(name) ?? name;
  }

  #remember({ as }: Step, { file_id }: { readonly file_id: string }): void {
    this.#files.set(as as string, file_id);
  }
}
