// The command and the four libraries, reduced to their `upload` and `download` of local files, and `copy` to a new name.

import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { errorCode } from '../../src/base/errors.js';
import { FileClient as BrowserFileClient } from '../../src/client/browser.js';
import { FileClient } from '../../src/client/client.js';
import { runCairn } from '../support/processes/cairn-process.js';
import { clientsDirectory, madeDirectory, pythonProgram, run } from './toolchains.js';

type Step = readonly [action: 'put' | 'get' | 'cp', name: string, pathOrNewName: string];

/** A library runs all steps with one client. The message of its failure has the error code. */
export type Transfer = (url: string, ...steps: Step[]) => Promise<unknown>;

interface TransferClient {
  readonly client: 'command' | 'Node' | 'browser' | 'Go' | 'Python';
  readonly needs: string;
  prepare(): Promise<Transfer>;
}

const command: Transfer = async (url, ...steps) => {
  for (const [action, name, path] of steps) {
    const args = { put: [path, '--name', name], get: [name, '-o', path], cp: [name, path, '--fail-if-exists'] }[action];
    const { code, stderr } = await runCairn(['file', action, ...args, '--server', url]);
    if (code !== 0) throw new Error(stderr);
  }
};

function library<Client extends { close(): void }>(
  Class: new (options: { addresses: string[]; retryIntervalMilliseconds: number }) => Client,
  actions: Record<Step[0], (client: Client, name: string, path: string) => Promise<unknown>>,
): Transfer {
  return async (url, ...steps) => {
    const client = new Class({ addresses: [url], retryIntervalMilliseconds: 1 });
    try {
      for (const [action, name, path] of steps) await actions[action](client, name, path);
    } catch (cause) {
      throw new Error(`${errorCode(cause)}: ${cause}`, { cause });
    } finally {
      client.close();
    }
  };
}

function program(path: string, ...args: string[]) {
  return (url: string, ...steps: (Step | readonly ['sync' | 'like', nameOrBase: string, path: string])[]) =>
    run(path, [...args, url, ...steps.flat()]);
}

/** These also sync a directory, and put a blob that is like a base. */
export const sdkClients = [
  {
    client: 'Go',
    needs: 'go',
    async prepare() {
      const path = join(madeDirectory, 'go-transfer');
      await run('go', ['build', '-C', join(clientsDirectory, 'go-content'), '-o', path, './transfer']);
      return program(path);
    },
  },
  {
    client: 'Python',
    needs: 'python3',
    prepare: async () => program(await pythonProgram(), join(clientsDirectory, 'python/transfer.py')),
  },
] as const;

export const transferClients: readonly TransferClient[] = [
  { client: 'command', needs: 'node', prepare: async () => command },
  {
    client: 'Node',
    needs: 'node',
    prepare: async () =>
      library(FileClient, {
        put: (files, name, path) => files.upload(name, pathToFileURL(path)),
        cp: (files, name, newName) => files.copy(name, newName, { ifExists: 'fail' }),
        get: (files, name, path) => files.download(name, { to: pathToFileURL(path) }),
      }),
  },
  {
    client: 'browser',
    needs: 'node',
    prepare: async () =>
      library(BrowserFileClient, {
        put: async (files, name, path) => files.upload(name, new Blob([await readFile(path)])),
        cp: (files, name, newName) => files.copy(name, newName, { ifExists: 'fail' }),
        get: (files, name, path) => files.download(name, { to: (pieces) => writeFile(path, pieces) }),
      }),
  },
  ...sdkClients,
];
