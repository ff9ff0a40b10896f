// The command and the four libraries, reduced to their `upload`, batch upload and `download` of local files, and `copy` to a new name.

import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { errorCode } from '../../src/base/errors.js';
import { FileClient as BrowserFileClient } from '../../src/client/browser.js';
import { FileClient } from '../../src/client/client.js';
import { runCairn } from '../support/processes/cairn-process.js';
import { clientsDirectory, madeDirectory, pythonCommand, pythonProgram, run } from './toolchains.js';

type Step = readonly [action: 'put' | 'batch' | 'get' | 'cp', name: string, pathOrNewName: string];

/** A server, with the options of the client and of its uploads. A client ignores those that it lacks. */
export interface Target {
  readonly url: string;
  readonly token?: string;
  readonly timeoutMilliseconds?: number;
  readonly ifExists?: 'fail';
  readonly ifMatch?: string;
  readonly onProgress?: (bytes: number) => void;
}

/** What the target of a program in `sdkPrograms` may also have. A sync prints its version. */
export interface DirectoryOptions {
  readonly replace?: boolean;
  readonly expectedVersion?: number | undefined;
  readonly force?: boolean;
  readonly delete?: boolean;
}

/** A library runs all steps with one client. The message of its failure has the error code. */
export type Transfer = (target: string | Target, ...steps: Step[]) => Promise<unknown>;

interface TransferClient {
  readonly client: 'command' | 'Node' | 'browser' | 'Go' | 'Python' | 'async Python' | 'fsspec';
  readonly needs: string;
  prepare(): Promise<Transfer>;
}

export const targetOf = (target: string | Target): Target => (typeof target === 'string' ? { url: target } : target);

const command: Transfer = async (target, ...steps) => {
  const { url, token, ifExists } = targetOf(target);
  for (const [action, name, path] of steps) {
    if (action === 'batch') throw new Error('the command has no batch of one file');
    const put = [path, '--name', name, '--json', ...(ifExists ? ['--fail-if-exists'] : [])];
    const args = { put, get: [name, '-o', path], cp: [name, path, '--fail-if-exists'] }[action];
    const { code, stderr } = await runCairn([
      'file',
      action,
      ...args,
      '--server',
      url,
      ...(token ? ['--token', token] : []),
    ]);
    if (code !== 0) throw new Error(stderr);
  }
};

type UploadOptions = { [Key in 'ifExists' | 'ifMatch' | 'onProgress']: Target[Key] };

function library<Client extends { close(): void }>(
  Class: new (options: { addresses: string[]; retryIntervalMilliseconds: number }) => Client,
  actions: Record<Step[0], (client: Client, name: string, path: string, options: UploadOptions) => Promise<unknown>>,
): Transfer {
  return async (target, ...steps) => {
    const { url, ifExists, ifMatch, onProgress, ...options } = targetOf(target);
    const client = new Class({ addresses: [url], retryIntervalMilliseconds: 1, ...options });
    try {
      for (const [action, name, path] of steps)
        await actions[action](client, name, path, { ifExists, ifMatch, onProgress });
    } catch (cause) {
      throw new Error(`${errorCode(cause)}: ${cause}`, { cause });
    } finally {
      client.close();
    }
  };
}

/** The program gets the target as JSON, and prints a line for each report of progress. */
function program(path: string, ...args: string[]) {
  return async (
    given: string | Target,
    ...steps: (Step | readonly ['sync' | 'checkout' | 'like', nameOrBase: string, path: string])[]
  ) => {
    const target = targetOf(given);
    const { stdout } = await run(path, [...args, JSON.stringify(target), ...steps.flat()]);
    for (const bytes of stdout.match(/\d+/g) ?? []) target.onProgress?.(Number(bytes));
  };
}

const pythonTransfer = async () => [await pythonProgram(), join(clientsDirectory, 'python/transfer.py')] as const;
const python = (flag: string) => async () => program(...(await pythonTransfer()), flag);

/** These also sync and check out `NAME` or `NAME#FOLDER`, and put a blob that is like a base. `build` returns the command line. */
export const sdkPrograms = [
  {
    client: 'Go',
    needs: 'go',
    async build(): Promise<readonly [string, ...string[]]> {
      const path = join(madeDirectory, 'go-transfer');
      await run('go', ['build', '-C', join(clientsDirectory, 'go-content'), '-o', path, './transfer']);
      return [path];
    },
  },
  { client: 'Python', needs: pythonCommand, build: pythonTransfer },
] as const;

export const sdkClients = sdkPrograms.map(({ client, needs, build }) => ({
  client,
  needs,
  async prepare() {
    const [path, ...args] = await build();
    return program(path, ...args);
  },
}));

export const transferClients: readonly TransferClient[] = [
  { client: 'command', needs: 'node', prepare: async () => command },
  {
    client: 'Node',
    needs: 'node',
    prepare: async () =>
      library(FileClient, {
        put: (files, name, path, options) => files.upload(name, pathToFileURL(path), options),
        async batch(files, name, path, { ifExists }) {
          const [result] = await files.uploadBatch([{ name, content: await readFile(path) }], { ifExists });
          if (result!.error) throw result!.error;
        },
        cp: (files, name, newName) => files.copy(name, newName, { ifExists: 'fail' }),
        get: (files, name, path) => files.download(name, { to: pathToFileURL(path) }),
      }),
  },
  {
    client: 'browser',
    needs: 'node',
    prepare: async () =>
      library(BrowserFileClient, {
        put: async (files, name, path, options) => files.upload(name, new Blob([await readFile(path)]), options),
        batch: () => Promise.reject(new Error('the browser client has no batch upload')),
        cp: (files, name, newName) => files.copy(name, newName, { ifExists: 'fail' }),
        get: (files, name, path) => files.download(name, { to: (pieces) => writeFile(path, pieces) }),
      }),
  },
  ...sdkClients,
];

/** These only upload. */
export const fsspecClient: TransferClient = { client: 'fsspec', needs: pythonCommand, prepare: python('--fsspec') };
export const asyncPythonClient: TransferClient = {
  client: 'async Python',
  needs: pythonCommand,
  prepare: python('--async'),
};
