// Names the equivalent of a flag of bazel-remote. The flag with the most similar name would mislead: `--max-size` starts
// no build cache.

import type { Command } from 'commander';

const equivalents: ReadonlyMap<string, string> = new Map([
  ['--dir', '--data'],
  ['--max_size', '--cache with a unit, as in --cache 200GiB'],
  ['--max_blob_size', '--max-blob-size'],
  ['--http_address', '--listen'],
  ['--grpc_address', '--listen'],
  ['--config_file', '--config'],
  ['--tls_ca_file', '--tls-client-ca with --tls-client-account'],
  ['--htpasswd_file', '"cairn user add"'],
  ['--allow_unauthenticated_reads', '"cairn namespace set _bazel --public"'],
]);

export function explainBazelRemoteFlags(command: Command): void {
  const { outputError } = command.configureOutput();
  command.configureOutput({ outputError: (text, write) => outputError?.(explained(text), write) });
}

function explained(error: string): string {
  const [, flag = ''] = /^error: unknown option '([^'=]+)/.exec(error) ?? [];
  const equivalent = equivalents.get(flag);
  if (equivalent === undefined) return error;
  return `error: unknown option '${flag}': use ${equivalent}\n(docs/guides/bazel-remote.md maps the flags of bazel-remote)\n`;
}
