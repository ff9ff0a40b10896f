// Server processes whose work is counted, over all their threads. It needs Linux.

import { appendFile, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { projectRoot } from '../runner/project-root.js';
import { type CairnServerProcess, startCairnServer } from './cairn-process.js';

/** Marks the start of a count in the journal. Earlier lines stay, because GC's two syncs may lie on both sides of it. */
const startLine = 'start';

export interface ServerWork {
  /** Of files, directories and the metadata. The periodic flush of the index, its progress files and GC's marker are left out. */
  readonly syncs: number;
  /** The input of BLAKE3, which includes manifests and the ETags of JSON responses. */
  readonly hashedBytes: number;
  /** The calls between nodes, other than heartbeats, clock readings, pings and Raft's. */
  readonly calls: number;
  /** The requests that workers pass to their main thread, with the same exceptions. */
  readonly forwards: number;
  /** The messages that other threads send to the main thread, each of which wakes it. The responses to its pings are left out. */
  readonly workerMessages: number;
  /** What the main thread itself sends to a bucket. */
  readonly bucketBytes: number;
  /** What goes through Raft, for files and accounts: read barriers, the reads of rows behind them, and transactions. */
  readonly rounds: number;
  readonly rowReads: number;
  readonly commits: number;
}

export interface CountedServer extends CairnServerProcess {
  /** What the server does while `work` runs. */
  count(work: () => Promise<unknown>): Promise<ServerWork>;
}

/** Keeps its data and its counts in `directory`. The server has one worker, unless the flags say otherwise. */
export async function startCountedServer(directory: string, flags: readonly string[] = []): Promise<CountedServer> {
  const { env, count } = workCounter(directory);
  const server = await startCairnServer(['--data', join(directory, 'data'), '--workers', '1', ...flags], {
    ownProcess: true,
    env,
  });
  // The first file also creates a log segment, and sets the store's feature bits.
  await fetch(`${server.url}/files/first`, { method: 'PUT', body: 'first' });
  return { ...server, count };
}

/** GC, which first runs a minute after the start, replaces a marker in `log/`, and then syncs that directory once. */
function withoutGcMarkers(lines: readonly string[]): string[] {
  const expected = new Set<string>();
  return lines.filter((line) => {
    const directorySync = /^(sync .*)\/\.metadata-known\.new$/.exec(line)?.[1];
    if (directorySync !== undefined) expected.add(directorySync);
    return !expected.delete(line);
  });
}

/** Counts the work of all servers that have `env`, in a file in `directory`. */
export function workCounter(directory: string): Pick<CountedServer, 'count'> & { env: Record<string, string> } {
  const journal = join(directory, 'work');
  return {
    env: {
      CAIRN_WORK_JOURNAL: journal,
      NODE_OPTIONS: `--require "${join(projectRoot, 'test/support/processes/count-work.cjs')}"`,
    },
    async count(work) {
      await appendFile(journal, `${startLine}\n`);
      await work();
      const all = withoutGcMarkers((await readFile(journal, 'utf8')).split('\n'));
      const lines = all.slice(all.lastIndexOf(startLine));
      const countOf = (pattern: RegExp) => lines.filter((line) => pattern.test(line)).length;
      const sumOf = (pattern: RegExp) => lines.reduce((sum, line) => sum + Number(pattern.exec(line)?.[1] ?? 0), 0);
      return {
        syncs: countOf(/^sync (metadata|.*\/(data|master-\d)\/(log(\/[^.].*)?$|large|temp|staging))/),
        calls: countOf(/^call (?!.*(Heartbeat|GetTime|AgentService\/Describe|PeerService))/),
        forwards: countOf(/^forward (?!.*(Heartbeat|GetTime|AgentService\/Describe))/),
        workerMessages: countOf(/^message/),
        rounds: countOf(/^round/),
        rowReads: countOf(/^row/),
        commits: countOf(/^commit/),
        hashedBytes: sumOf(/^hash (\d+)/),
        bucketBytes: sumOf(/^bucket (\d+)/),
      };
    },
  };
}
