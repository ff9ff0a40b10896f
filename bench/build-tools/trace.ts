// The requests of a real build tool in two builds: one that finds the cache empty, and one that hits it from a new checkout.

import { readFile, writeFile } from 'node:fs/promises';

export const tools = ['ccache', 'sccache', 'gradle', 'turborepo', 'nx', 'gocacheprog'] as const;
export type Tool = (typeof tools)[number];

export const builds = ['store', 'hit'] as const;
export type Build = (typeof builds)[number];

/** What similar requests have in common. `$key`, `$size` and `$credentials` stand for what differs. */
export interface RequestKind {
  readonly method: string;
  readonly path: string;
  /** Without `Host`. */
  readonly headers: Readonly<Record<string, string>>;
}

/** `after` is how many responses had ended before the request. `sentBytes` is the size of its body, after decoding. */
export type ToolRequest = readonly [
  connection: number,
  after: number,
  kind: number,
  key: number,
  sentBytes: number,
  status: number,
];

/** The requests are in the order in which their responses ended. */
export interface ToolTrace extends Record<Build, readonly ToolRequest[]> {
  /** With its version. */
  readonly program: string;
  readonly kinds: readonly RequestKind[];
}

/** Relative to dist-bench/bench/build-tools/. */
const fileOf = (tool: Tool) => new URL(`../../../bench/build-tools/${tool}.jsonl`, import.meta.url);

export async function readToolTrace(tool: Tool): Promise<ToolTrace> {
  return parseToolTrace(await readFile(fileOf(tool), 'utf8'));
}

export function parseToolTrace(text: string): ToolTrace {
  const lines = text.trim().split('\n');
  const [program, ...kinds] = lines.map((line) => JSON.parse(line));
  const [store, hit] = kinds.splice(-builds.length);
  return { program, kinds, store, hit };
}

export function writeToolTrace(tool: Tool, { program, kinds, store, hit }: ToolTrace): Promise<void> {
  return writeFile(
    fileOf(tool),
    [program, ...kinds, store, hit].map((line) => `${JSON.stringify(line)}\n`),
  );
}
