// The exit codes of all commands. Help and the reference print this table.

import { CairnError, type ErrorCode } from '../../base/errors.js';

export const exitCodes = {
  ok: 0,
  failed: 1,
  different: 1,
  unwell: 1,
  usage: 2,
  notFound: 3,
  unreachable: 4,
  corrupt: 5,
  interrupted: 130,
  outputClosed: 141,
  terminated: 143,
} as const;

export const exitCodeMeanings: Readonly<Record<keyof typeof exitCodes, string>> = {
  ok: 'success',
  failed: 'the command failed, wholly or in part',
  different: 'diff, verify: differences found',
  unwell: 'status, scrub, fsck: problems found',
  usage: 'invalid command line or input',
  notFound: 'blob, name or path not found',
  unreachable: 'the server is unreachable or timed out',
  corrupt: 'data does not match its digest',
  interrupted: 'interrupted (Ctrl-C)',
  outputClosed: 'the output was closed (broken pipe)',
  terminated: 'terminated (SIGTERM)',
};

const exitCodeOf: Partial<Record<ErrorCode, number>> = {
  invalid_argument: exitCodes.usage,
  out_of_range: exitCodes.usage,
  not_found: exitCodes.notFound,
  unavailable: exitCodes.unreachable,
  timeout: exitCodes.unreachable,
  corrupt: exitCodes.corrupt,
  canceled: exitCodes.interrupted,
};

export function exitCodeFor(error: unknown): number {
  return (error instanceof CairnError ? exitCodeOf[error.code] : undefined) ?? exitCodes.failed;
}

export const exitCodesHelp = [
  'Exit codes:',
  ...Object.entries(exitCodes).map(
    ([name, code]) => `${String(code).padEnd(4)} ${exitCodeMeanings[name as keyof typeof exitCodes]}`,
  ),
].join('\n  ');
