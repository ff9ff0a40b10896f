// Runners of the shared cases. The Python and Go clients are programs that read the cases and print the results. The
// TypeScript client runs in this process.

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { clientsDirectory, madeDirectory, pythonCommand, pythonProgram, run } from './toolchains.js';
import { type Case, runCase } from './typescript-cases.js';

type RunCases = (cases: readonly Case[]) => Promise<readonly unknown[][]>;

export interface ProgramClient {
  readonly language: string;
  /** The required compiler or interpreter. */
  readonly needs: string;
  /** Compiles or installs the client. `place` is unique to the test file, because test files run concurrently. */
  prepare(place: string): Promise<RunCases>;
}

export const ownClient: ProgramClient = {
  language: 'TypeScript',
  needs: 'node',
  prepare: async () => async (cases) => {
    const seen: unknown[][] = [];
    for (const each of cases) seen.push(await runCase(each));
    return seen;
  },
};

const pythonCases = join(clientsDirectory, 'cases/cases.py');

export const asyncPython: ProgramClient = {
  language: 'Python with an event loop',
  needs: pythonCommand,
  prepare: async () => cases(await pythonProgram(), pythonCases, '--async'),
};

export const programClients: readonly ProgramClient[] = [
  {
    language: 'Python',
    needs: pythonCommand,
    prepare: async () => cases(await pythonProgram(), pythonCases),
  },
  {
    language: 'Go',
    needs: 'go',
    prepare: async (place) => {
      const program = join(madeDirectory, `go-${place}`);
      await run('go', ['build', '-C', join(clientsDirectory, 'cases'), '-o', program, '.']);
      return cases(program);
    },
  },
];

function cases(program: string, ...args: readonly string[]) {
  return async (given: readonly Case[]) => {
    const child = spawn(program, args);
    child.stdin.end(JSON.stringify(given));
    const [seen, complaint, [code, signal]] = await Promise.all([
      text(child.stdout),
      text(child.stderr),
      once(child, 'close'),
    ]);
    if (code !== 0) throw new Error(`${program} ended with ${signal ?? code}: ${complaint}`);
    return JSON.parse(seen) as unknown[][];
  };
}
