// A timestamp, with a relative day for recent times and the exact time in a tooltip.

import { dateAt } from '../../base/clock.js';
import { useFormat } from '../state/use-format.js';

export function Time({ at }: { readonly at: number }) {
  const format = useFormat();
  return (
    <time dateTime={dateAt(at).toISOString()} title={format.exactly(at)}>
      {format.time(at)}
    </time>
  );
}
