// cairn status: reports a server's version, the caller's account, usage and health.

import type { Command } from 'commander';
import { CairnError } from '../../base/errors.js';
import type { Condition } from '../../base/monitoring/health.js';
import { failedToConnect } from '../../base/network/failed-to-connect.js';
import { commandName } from '../../base/node/command-name.js';
import { escapeControls } from '../../base/text/escape-controls.js';
import { addressOf } from '../../client/transport/address.js';
import { addClientCommand, type CommandContext, withContext } from '../command/command-context.js';
import { defaultServer } from '../command/connection.js';
import { exitCodes } from '../terminal/exit-codes.js';
import { count, formatBytes, formatDeadSpaceFate, formatPath } from '../terminal/format.js';
import { conditionLines, problemsOf } from './problems.js';
import { isScoped, readServerState, type ServerState } from './server-state.js';
import { taskLines } from './task-lines.js';

export function addStatusCommand(program: Command): void {
  addClientCommand(program, 'status', {
    summary: 'show the health of a server, with advice for each problem',
    details: [
      'Also reports problems of its cluster. Exits with 1 if there is any problem.',
      'Checks only the first server of a list; "cluster status" fails over to the others.',
    ],
    examples: ['cairn status', 'cairn status --tasks', 'cairn status --server https://cairn.example.com --json'],
  })
    .option('--tasks', "also list the server's background tasks")
    .action(withContext(status));
}

async function status(
  { connection, signal, output, json, endWith }: CommandContext,
  flags: { readonly tasks?: boolean },
): Promise<void> {
  const { url } = connection;
  const state = await readServerState(connection, signal, flags.tasks ?? false).catch((error: unknown) => {
    throw failedToConnect(error) ? connectionRefused(url, error) : error;
  });
  const problems = problemsOf(state, connection.credentialsAdvice);
  if (json) output.line(JSON.stringify(toJson(state, url, problems)));
  else for (const line of [...toLines(state, url, problems), ...tasksSection(state)]) output.line(line);
  if (problems.length > 0) endWith(exitCodes.unwell);
}

/** Adds advice that depends on the address to a refused connection. */
function connectionRefused(url: string, cause: unknown): unknown {
  const { origin, host, isTls } = addressOf(url);
  const advice = (text: string) =>
    new CairnError('unavailable', `no server is listening at ${origin}: ${text}`, { cause });
  if (!/:\d+$/.test(host)) return advice(`the default port is 9000; try ${origin}:9000`);
  if (isTls || !/^(localhost|127\.[\d.]+|\[::1\]):/.test(host)) return cause;
  const start = `${commandName()} serve${url === defaultServer ? '' : ` --listen ${host}`}`;
  return advice(
    `start a server with "${start}", or select another with --server or $CAIRN_SERVER; a server that has just started may still be opening its store`,
  );
}

function toLines(state: ServerState, url: string, problems: readonly Condition[]): string[] {
  const { version, caller, stored, totals } = state;
  const lines = [`server  ${url}${version === undefined ? '' : `, version ${version}`}`];
  const known = totals instanceof CairnError ? undefined : totals;
  if (!(caller instanceof CairnError)) {
    const { account, operations, grants = [] } = caller;
    const scoped = grants.map((grant) => `${grant.operations.join(', ')} in ${grant.namespace}`);
    const rights = [operations.join(', '), ...scoped].filter((part) => part !== '').join('; ');
    const isOpen = account === undefined;
    lines.push(
      `you     ${isOpen ? 'anonymous: the server has no accounts' : `${formatPath(account.name)}: ${rights}`}`,
    );
  }
  if (!(stored instanceof CairnError) && !isScoped(state)) {
    const taken = stored.stored_bytes === stored.bytes ? '' : ` in ${formatBytes(stored.stored_bytes)}`;
    const place = stored.bucket === undefined && known !== undefined && known.nodes > 1 ? ' on this node' : '';
    const parts = [`${count(stored.blobs, 'blob', 'blobs')} of ${formatBytes(stored.bytes)}${taken}${place}`];
    if (known !== undefined) {
      if (stored.upstream === undefined) parts.push(count(known.files, 'file', 'files'));
      const free = `${formatBytes(known.freeBytes)} free${known.nodes > 1 ? ' for replicas on all nodes' : ''}`;
      // The capacity of a bucket is unknown.
      parts.push(stored.bucket === undefined ? free : 'in an object store');
      if (stored.dead_bytes)
        parts.push(`${formatBytes(stored.dead_bytes)} of dead space, ${formatDeadSpaceFate(stored.stuck_bytes)}`);
      if (stored.kept_bytes) parts.push(`${formatBytes(stored.kept_bytes)} more for --keep-deleted`);
    }
    lines.push(`stored  ${parts.join(', ')}`);
    if (stored.upstream !== undefined) {
      const { connected, read_only: isReadOnly, local_hits: hits, local_misses: misses } = stored.upstream;
      const reads = hits + misses;
      const rate =
        reads === 0 ? '' : `; ${Math.round((100 * hits) / reads)} % of ${count(reads, 'read', 'reads')} were local`;
      lines.push(`tier    the upstream is ${connected ? 'connected' : 'away'}${rate}`);
      if (isReadOnly) lines.push('        the tier is read-only: its token may not write upstream');
      if (stored.upstream.unconfirmed_keys > 0) {
        const keys = count(stored.upstream.unconfirmed_keys, 'key awaits', 'keys await');
        lines.push(`        ${keys} confirmation since keys were removed upstream, and would miss in an outage`);
      }
    }
  }
  if (problems.length === 0)
    return [
      ...lines,
      isScoped(state) ? 'the server is serving; its health report needs the reader role' : 'all is well',
    ];
  return [...lines, ...conditionLines(problems, known?.nodes !== 1)];
}

function tasksSection({ tasks }: ServerState): string[] {
  if (tasks === undefined) return [];
  if (!(tasks instanceof CairnError)) return ['', ...taskLines(tasks)];
  return ['', `the tasks cannot be listed: ${escapeControls(tasks.message)}`];
}

function toJson(state: ServerState, url: string, problems: readonly Condition[]): object {
  const { readiness, health, version, caller, stored, leader, totals, tasks } = state;
  return {
    server: url,
    version,
    ...readiness,
    ...(!(health instanceof CairnError) && { parts: health.parts }),
    ...(!(caller instanceof CairnError) && {
      user: caller.account?.name ?? '',
      operations: caller.operations,
      grants: caller.grants,
    }),
    ...(!(stored instanceof CairnError) && !isScoped(state) && stored),
    ...(totals !== undefined &&
      !(totals instanceof CairnError) && { files: totals.files, free_bytes: totals.freeBytes }),
    ...(!(leader instanceof CairnError) && { leader }),
    ...(tasks instanceof CairnError ? { tasks_error: { code: tasks.code, message: tasks.message } } : { tasks }),
    problems,
  };
}
