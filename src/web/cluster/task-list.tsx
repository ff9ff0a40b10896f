// The background tasks of the server that serves this UI. The server supplies the errors, in English.

import { parseTime } from '../../base/clock.js';
import type { ListedTask } from '../../base/tasks/task-status.js';
import { Time } from '../components/time.js';
import { useTexts } from '../state/preferences.js';
import { useFormat } from '../state/use-format.js';

export function TaskList({ tasks }: { readonly tasks: readonly ListedTask[] }) {
  const texts = useTexts().cluster.tasks;
  const format = useFormat();
  const row = ({ name, state, last_run: run, last_error: error, backlog }: ListedTask) => (
    <tr key={name}>
      <td>{name}</td>
      <td>{texts.states[state]}</td>
      <td class="minor">{run ? <Time at={parseTime(run.ended_at)} /> : '–'}</td>
      <td class="number">{backlog === undefined ? '–' : format.number(backlog)}</td>
      <td class="minor" title={error?.message}>
        {error ? (
          <>
            <Time at={parseTime(error.at)} /> <span lang="en">{error.message}</span>
          </>
        ) : (
          '–'
        )}
      </td>
    </tr>
  );
  return (
    <section>
      <h2>{texts.title}</h2>
      <table class="listing" aria-label={texts.title}>
        <thead>
          <tr>
            <th scope="col">{texts.name}</th>
            <th scope="col">{texts.state}</th>
            <th scope="col" class="minor">
              {texts.lastRun}
            </th>
            <th scope="col" class="number">
              {texts.backlog}
            </th>
            <th scope="col" class="minor">
              {texts.lastError}
            </th>
          </tr>
        </thead>
        <tbody>{tasks.map(row)}</tbody>
      </table>
    </section>
  );
}
