// The table of `cairn status --tasks`.

import type { ListedTask } from '../../base/tasks/task-status.js';
import { escapeControls } from '../../base/text/escape-controls.js';

const head = ['task', 'state', 'last run', 'took', 'backlog', 'failures', 'last error'];

export function taskLines(tasks: readonly ListedTask[]): string[] {
  const rows = [head, ...tasks.map(cellsOf)];
  const widths = head.map((_, column) => Math.max(...rows.map((row) => row[column]!.length)));
  return rows.map((row) =>
    escapeControls(row.map((cell, column) => cell.padEnd(widths[column]!)).join('  ')).trimEnd(),
  );
}

function cellsOf({ name, state, last_run: run, last_error: error, backlog, failures }: ListedTask): string[] {
  return [
    name,
    state,
    run?.ended_at ?? '-',
    run ? `${run.seconds} s` : '-',
    String(backlog ?? '-'),
    String(failures),
    error ? `${error.at} ${error.message}` : '-',
  ];
}
