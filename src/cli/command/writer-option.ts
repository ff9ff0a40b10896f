// The `--writer` option of the commands that list keys and versions.

import { Option } from 'commander';
import { describeWriter, type Writer } from '../../base/names/writer.js';
import { formatPath } from '../terminal/format.js';
import type { Row } from '../terminal/output.js';

export interface WriterFlags {
  readonly writer?: boolean;
}

export function writerOption(): Option {
  return new Option('--writer', 'add a column with the account, credential and CI run that wrote each, or "-"');
}

/** No column without the option. */
export function writerColumn(flags: WriterFlags, writer: Writer | undefined): Row {
  return flags.writer ? { WRITER: writer ? formatPath(describeWriter(writer)) : '-' } : {};
}
