// Content under each kind of name, and ranges of it over kept-alive connections.

import { Agent, get, type IncomingMessage } from 'node:http';
import { text } from 'node:stream/consumers';
import { onTestFinished } from 'vitest';
import { encodeNode } from '../../../src/format/tree/tree-node.js';
import { TreeService } from '../../../src/gen/cairn/v1/tree_service_pb.js';
import type { TeamCaller } from '../access/teams.js';
import { formHeaders, formOf } from '../protocols/multipart.js';
import { file, leaf } from './trees.js';

/** Stores a version of the file `name`, and of the tree `name`, whose file `a` has the content. Returns the file's id. */
export async function putNamed(caller: TeamCaller, name: string, content: string): Promise<string> {
  await caller.client.put(Buffer.from(content));
  const tree = (await caller.client.put(encodeNode(leaf(file('a', content))))).digest.hash;
  await caller.rpc(TreeService).setNamedTree({ name, tree });
  const stored = await caller.http('POST /api/v1/files', formOf({ name, content }), formHeaders);
  return JSON.parse(stored.text).data.file_id;
}

/**
 * Opens one connection for each of `count` workers, and returns a function that reads the first three bytes of a path on each.
 * It returns the distinct results: the bytes, or the status of an error.
 */
export function rangeReader(url: string, count: number, token?: string) {
  const agents = Array.from({ length: count }, () => new Agent({ keepAlive: true, maxSockets: 1 }));
  onTestFinished(() => {
    for (const agent of agents) agent.destroy();
  });
  const headers = { range: 'bytes=0-2', ...(token && { authorization: `Bearer ${token}` }) };
  return async (path: string) => {
    const results = new Set<string | number>();
    for (const agent of agents) {
      const response = await new Promise<IncomingMessage>((resolve, reject) => {
        get(url + path, { agent, headers }, resolve).on('error', reject);
      });
      const body = await text(response);
      results.add(response.statusCode === 206 ? body : response.statusCode!);
    }
    return [...results];
  };
}
