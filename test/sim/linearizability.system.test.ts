// The linearizability checker against published histories with known verdicts.

import { readdirSync, readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { describeShared } from '../support/runner/shared.js';
import { cas, during, read, write } from './histories.js';
import { type HistoryOperation, isLinearizable, type RegisterOperation } from './linearizability.js';

describeShared('histories with known verdicts', 'vectors/jepsen', (directory) => {
  const verdicts = JSON.parse(readFileSync(`${directory}/verdicts.json`, 'utf8')) as Record<string, string>;
  const logs = readdirSync(directory).filter((name) => name.endsWith('.log'));

  it('are all there', () => {
    expect(logs).toHaveLength(52);
    expect(new Set(Object.values(verdicts))).toEqual(new Set(['linearizable', 'not-linearizable']));
  });

  it.each(logs)('%s', (name) => {
    const history = parseLog(readFileSync(`${directory}/${name}`, 'utf8'));
    expect(isLinearizable(history)).toBe(verdicts[name] === 'linearizable');
  });
});

/** Lines of `process :invoke|:ok|:fail|:info :read|:write|:cas argument`. */
function parseLog(text: string): HistoryOperation[] {
  const open = new Map<string, { called: number; name: string; argument: string }>();
  const history: HistoryOperation[] = [];
  text.split('\n').forEach((line, at) => {
    const match = /- (\d+)\s+:(invoke|ok|fail|info)\s+:(read|write|cas)\s+(.*)$/.exec(line);
    if (match === null) return;
    const [, process, event, name, argument] = match as unknown as [string, string, string, string, string];
    if (event === 'invoke') {
      open.set(process, { called: at, name, argument });
      return;
    }
    const call = open.get(process)!;
    open.delete(process);
    // A failed read proves nothing. A failed compare proves that the value was different.
    if (event === 'fail' && name === 'read') return;
    const returned = event === 'info' ? undefined : at;
    const swapped = { ok: true, fail: false }[event];
    history.push(
      during(call.called, returned, parseOperation(name, event === 'ok' ? argument : call.argument, swapped)),
    );
  });
  for (const { called, name, argument } of open.values()) {
    history.push(during(called, undefined, parseOperation(name, argument, undefined)));
  }
  return history;
}

function parseOperation(name: string, argument: string, swapped: boolean | undefined): RegisterOperation {
  const numbers = argument.match(/\d+/g)?.map(Number) ?? [];
  if (name === 'read') return read(numbers[0]);
  return name === 'write' ? write(numbers[0]) : cas(numbers[0], numbers[1], swapped);
}
