// The requests with which a real program has read one file. A trace is stored as lines of JSON: its head, and then its
// requests in the order in which their responses ended.

import { readFile, writeFile } from 'node:fs/promises';

export const readers = ['duckdb', 'fsspec', 'gdal', 'chromium'] as const;
export type Reader = (typeof readers)[number];

export interface TracedRequest {
  readonly connection: number;
  /** How many responses had ended when the reader sent this request. */
  readonly after: number;
  readonly method: string;
  /** Without `Host`. The values `$etag` and `$last-modified` stand for those headers of the file. */
  readonly headers: Readonly<Record<string, string>>;
  readonly status: number;
  /** Of the response's body, up to its end or until the reader closed the connection. */
  readonly bytes: number;
  readonly isAborted?: true;
}

export interface Trace {
  /** With its version. */
  readonly program: string;
  readonly task: string;
  readonly fileBytes: number;
  readonly requests: readonly TracedRequest[];
}

/** Relative to dist-bench/bench/readers/. */
export const sourceOf = (name: string) => new URL(`../../../bench/readers/${name}`, import.meta.url);

export async function readTrace(reader: Reader): Promise<Trace> {
  const lines = (await readFile(sourceOf(`${reader}.jsonl`), 'utf8')).trim().split('\n');
  const [head, ...requests] = lines.map((line) => JSON.parse(line));
  return { requests, ...head };
}

export function writeTrace(reader: Reader, { requests, ...head }: Trace): Promise<void> {
  return writeFile(
    sourceOf(`${reader}.jsonl`),
    [head, ...requests].map((line) => `${JSON.stringify(line)}\n`),
  );
}
