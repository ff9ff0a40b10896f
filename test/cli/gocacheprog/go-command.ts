// Runs `cairn gocacheprog`, with the test in the role of the go command. `test/clients` runs Go itself.

import { createHash, randomBytes } from 'node:crypto';
import { readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { expect, onTestFinished } from 'vitest';
import { exitCodes } from '../../../src/cli/terminal/exit-codes.js';
import type { ServerConfig } from '../../../src/server/config/config.js';
import { finished, spawnCairn } from '../../support/processes/cairn-process.js';
import { serve } from '../../support/servers/served.js';

export const sha256 = (content: string | Buffer) => createHash('sha256').update(content).digest();

/** A path that does not exist yet, and is removed after the test. */
export function freshDirectory(): string {
  const path = join(tmpdir(), `cairn-gocacheprog-${randomBytes(8).toString('hex')}`);
  onTestFinished(() => rm(path, { recursive: true, force: true, maxRetries: 3 }));
  return path;
}

export async function startServer(settings: Partial<ServerConfig> = {}): Promise<string> {
  const { server, url } = await serve(undefined, { data: freshDirectory(), gateways: ['http'], ...settings });
  onTestFinished(() => server.close());
  return url;
}

interface GoResponse {
  readonly ID: number;
  readonly Err?: string;
  readonly Miss?: boolean;
  readonly OutputID?: string;
  readonly Size?: number;
  readonly Time?: string;
  readonly DiskPath?: string;
}

export function startProgram(server: string, directory = freshDirectory(), ...flags: string[]) {
  const child = spawnCairn(['gocacheprog', '--dir', directory, ...flags], { server });
  onTestFinished(() => void child.kill('SIGKILL'));
  const ended = finished(child);
  const waiting = new Map<number, (response: GoResponse) => void>();
  createInterface(child.stdout).on('line', (line) => {
    const response = JSON.parse(line) as GoResponse;
    waiting.get(response.ID)?.(response);
  });
  const send = (fields: object, body?: Buffer) =>
    new Promise<GoResponse>((resolve) => {
      waiting.set(waiting.size + 1, resolve);
      const encoded = body?.length ? `"${body.toString('base64')}"\n` : '';
      child.stdin.write(`${JSON.stringify({ ID: waiting.size, ...fields })}\n\n${encoded}`);
    });
  const idOf = (content: string | Buffer) => sha256(content).toString('base64');
  return {
    get: (action: string) => send({ Command: 'get', ActionID: idOf(action) }),
    put: (action: string, body: Buffer, claimed = body) =>
      send(
        { Command: 'put', ActionID: idOf(action), OutputID: idOf(claimed), BodySize: body.length || undefined },
        body,
      ),
    /** Returns the warnings. */
    async close(): Promise<string[]> {
      await send({ Command: 'close' });
      const { code, stderr } = await ended;
      expect(code, stderr).toBe(exitCodes.ok);
      return stderr.split('\n').slice(0, -1);
    },
  };
}

export async function expectHit({ OutputID, Size, DiskPath }: GoResponse, output: Buffer): Promise<void> {
  expect([OutputID, Size]).toEqual([sha256(output).toString('base64'), output.length]);
  expect((await readFile(DiskPath!)).equals(output)).toBe(true);
}
