// The table of `cairn status --tasks`.

import type { ListedTask } from '../../base/tasks/task-status.js';
import { escapeControls } from '../../base/text/escape-controls.js';
import { Columns } from '../terminal/columns.js';

const head = ['task', 'state', 'last run', 'took', 'backlog', 'failures', 'last error'];

export function taskLines(tasks: readonly ListedTask[]): string[] {
  return new Columns().align([head, ...tasks.map(cellsOf)]).map(escapeControls);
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
