// cairn serve: runs the server until SIGTERM or Ctrl-C, then drains requests in flight. A second signal exits
// immediately.

import { statSync } from 'node:fs';
import { resolve as resolvePath } from 'node:path';
import { MessageChannel } from 'node:worker_threads';
import type { Command } from 'commander';
import { systemClock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { commandName } from '../../base/node/command-name.js';
import type { ServerConfig } from '../../server/config/config.js';
import type { RunningServer } from '../../server/server.js';
import { addCommand } from '../command/help.js';
import { loadServer } from '../command/load-server.js';
import { exitCodeFor, exitCodes } from '../terminal/exit-codes.js';
import { explainBazelRemoteFlags } from './bazel-remote-flags.js';
import { readOidcFile } from './oidc-file.js';
import { addServerFlags, configOf } from './server-flags.js';
import { collectSooner, restartWithSmallHeaps } from './small-heaps.js';

export function addServeCommand(program: Command): void {
  const command = addCommand(program, 'serve', {
    summary: 'run a server',
    details: [
      'Runs until SIGTERM or Ctrl-C, then lets requests in flight finish. A second signal exits immediately.',
      'SIGHUP reloads the certificates and the OIDC file, so the server outlasts its terminal.',
    ],
    examples: [
      'cairn serve --data /var/lib/cairn',
      'cairn serve --cache 100GiB',
      'cairn serve --upstream https://cache.example.com:9000 --upstream-token-file token',
      'cairn serve --meta raft --node-id node-2 --peer-listen 127.0.0.1:9102 --join 127.0.0.1:9100',
      'cairn serve --config /etc/cairn.toml',
    ],
  });
  addServerFlags(command);
  explainBazelRemoteFlags(command);
  command.action(async (_flags: object, serve: Command) => {
    const release = keepProcessAlive();
    try {
      const config = configOf(serve);
      restartWithSmallHeaps(Object.values(serve.opts()), config);
      await run(config, serve.opts());
    } finally {
      release();
    }
  });
}

async function run(config: ServerConfig, { oidc: oidcFile }: { oidc?: string }): Promise<void> {
  const signal = stopSignal();
  // A pipe can be read only once.
  const followsIssuers = oidcFile !== undefined && statSync(oidcFile, { throwIfNoEntry: false })?.isFile() !== false;
  const onHangUp = hangUpSignal();
  let server: RunningServer | undefined;
  // A node that is still waiting for its Raft peers has nothing to drain.
  void signal.then(() => {
    if (server === undefined) process.exit(exitCodes.ok);
  });
  try {
    const { startServer } = await loadServer(() => import('../../server/server.js'));
    server = await startServer(config);
  } catch (error) {
    if (!(error instanceof CairnError)) throw error;
    process.stderr.write(`cairn: ${error.message}\n`);
    // The exit code of `unavailable` means an unreachable server, which would mislead here.
    process.exit(error.code === 'unavailable' ? exitCodes.failed : exitCodeFor(error));
  }
  collectSooner(config);
  const reloadIssuers = followsIssuers ? server.followIssuers(() => readOidcFile(oidcFile)) : undefined;
  onHangUp(() => void Promise.all([server.reloadCertificates(), reloadIssuers?.()]));
  for (const { url, protocol } of server.listeners)
    process.stdout.write(`listening ${protocol === 's3' ? 'for S3 ' : ''}on ${url}\n`);
  process.stderr.write(hint(server, config));
  const failure = await Promise.race([signal, server.failed]);
  if (failure instanceof Error) {
    process.stderr.write(`cairn: ${failure.message}\n`);
    process.exit(exitCodes.failed);
  }
  let code: number = exitCodes.ok;
  try {
    await server.close();
  } catch (error) {
    process.stderr.write(`cairn: ${error instanceof Error ? error.message : String(error)}\n`);
    code = exitCodes.failed;
  }
  process.exit(code);
}

/** Resolves on the first signal. The second exits the process immediately. */
function stopSignal(): Promise<void> {
  return new Promise((resolve) => {
    // `npm start` passes on a Ctrl-C that the terminal has already sent to this process.
    const echoMilliseconds = process.env.npm_lifecycle_event === 'start' ? 500 : 0;
    let stoppingSince: number | undefined;
    const stop = (code: number) => () => {
      const now = systemClock.monotonic();
      if (stoppingSince !== undefined && now - stoppingSince >= echoMilliseconds) process.exit(code);
      stoppingSince ??= now;
      resolve();
    };
    process.on('SIGINT', stop(exitCodes.interrupted));
    process.on('SIGTERM', stop(exitCodes.terminated));
    // Keep serving if the reader of standard output exits.
    process.stdout.on('error', () => {});
  });
}

/** Handles SIGHUP from now on, and returns a function that sets its action. An earlier signal is delivered then. */
function hangUpSignal(): (action: () => void) => void {
  let isPending = false;
  let handle = () => {
    isPending = true;
  };
  process.on('SIGHUP', () => handle());
  return (action) => {
    handle = action;
    if (isPending) action();
  };
}

function hint(
  { listeners, hasAccounts }: RunningServer,
  { data, ui, upstream, cache, gateways }: ServerConfig,
): string {
  const http = listeners.find(({ protocol }) => protocol === 'all' || protocol === 'http')?.url;
  const grpc = listeners.find(({ protocol }) => protocol === 'all' || protocol === 'grpc')?.url;
  const server = grpc === undefined || grpc === 'http://127.0.0.1:9000' ? '' : ` --server ${grpc}`;
  const command = commandName();
  const forBlobs = [
    grpc && `  ${command} put README.md${server}`,
    grpc && `  ${command} ls${server}`,
    http && `  curl --data-binary @README.md ${http}/blobs`,
  ];
  const forCache = [http && `  curl -T README.md ${http}/cache/demo/readme`, grpc && `  ${command} cache ls${server}`];
  // A tier issues no tokens, so it refuses a login. It passes a password on to its upstream.
  const forAccounts =
    upstream === undefined
      ? [`  ${command} login --user NAME${server}`, `  ${command} status${server}`]
      : [`  ${command} status --user NAME${server}`];
  const isCache = cache !== undefined && gateways.includes('http') && upstream === undefined;
  const lines = hasAccounts() ? forAccounts : isCache ? forCache : forBlobs;
  const page = http === undefined || !ui || upstream !== undefined ? '' : `Or open ${http} in a browser.\n`;
  return `The data directory is ${resolvePath(data)}\nTry, from another terminal:\n${lines.filter(Boolean).join('\n')}\n${page}`;
}

/**
 * Keeps the event loop alive for a command that runs until a signal; a signal handler alone does not. Returns a
 * function that allows the process to exit.
 */
function keepProcessAlive(): () => void {
  const { port1, port2 } = new MessageChannel();
  port1.ref();
  return () => {
    port1.close();
    port2.close();
  };
}
