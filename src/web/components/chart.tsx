// A time series chart with its legend. The same values are available as a table, for screen readers and the keyboard.

import { useState } from 'preact/hooks';
import { useTexts } from '../state/preferences.js';
import { useFormat } from '../state/use-format.js';
import { Plot, type PlotData } from './plot.js';

export interface ChartProps extends PlotData {
  readonly title: string;
  /** Shown in place of a plot without lines. */
  readonly empty?: string | undefined;
}

export function Chart({ title, empty, ...data }: ChartProps) {
  const texts = useTexts();
  const format = useFormat();
  const [hovered, setHovered] = useState<number>();
  const [isTable, setTable] = useState(false);
  const { times, lines, unit } = data;
  const text = (value: number | null | undefined) => (value == null ? texts.chart.noValue : unit.text(value));
  const ranges = lines.map(({ name, values }) => {
    const known = values.filter((value) => value !== null);
    return texts.chart.range(name, text(Math.min(...known)), text(Math.max(...known)));
  });
  const rows = () =>
    times.map((time, at) => (
      <tr key={time}>
        <th scope="row">{format.second(time)}</th>
        {lines.map(({ name, values }) => (
          <td key={name}>{text(values[at])}</td>
        ))}
      </tr>
    ));
  const hoveredTime = hovered === undefined || isTable ? undefined : times[hovered];
  return (
    <figure class="chart card" aria-label={title}>
      <figcaption>
        <h3>{title}</h3>
        {hoveredTime !== undefined && <span class="quiet">{format.second(hoveredTime)}</span>}
        {lines.length > 0 && (
          <button type="button" class="link" onClick={() => setTable(!isTable)}>
            {isTable ? texts.chart.asChart : texts.chart.asTable}
            <span class="hidden"> {title}</span>
          </button>
        )}
      </figcaption>
      {lines.length === 0 && <p class="plot quiet">{empty}</p>}
      {lines.length > 0 && !isTable && <Plot {...data} label={texts.list(ranges)} onHover={setHovered} />}
      {lines.length > 0 && isTable && (
        // biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll the table
        <section class="plot" tabIndex={0} aria-label={title}>
          <table>
            <thead>
              <tr>
                {[texts.chart.time, ...lines.map(({ name }) => name)].map((name) => (
                  <th key={name} scope="col">
                    {name}
                  </th>
                ))}
              </tr>
            </thead>
            <tbody>{rows().reverse()}</tbody>
          </table>
        </section>
      )}
      <ul class="legend">
        {lines.map(({ name, values, summary }) => (
          <li key={name}>
            {name} <strong>{hoveredTime === undefined ? summary : text(values[hovered!])}</strong>
          </li>
        ))}
      </ul>
    </figure>
  );
}
