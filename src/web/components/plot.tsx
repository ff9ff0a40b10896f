// Draws lines over time with uPlot. It follows its element's size, the theme and the language.

import { useEffect, useRef } from 'preact/hooks';
import UPlot from 'uplot';
import { theme } from '../state/preferences.js';
import { type Format, useFormat } from '../state/use-format.js';

export interface Unit {
  text(value: number): string;
  /** The axis runs from 0 to at least this value. */
  readonly topMin: number;
  /** The ticks are powers of two. */
  readonly isBinary?: boolean;
}

export interface PlotData {
  /** Ascending Unix milliseconds. */
  readonly times: readonly number[];
  /** At most three. */
  readonly lines: readonly {
    readonly name: string;
    /** One for each time. The line has a gap at null. */
    readonly values: readonly (number | null)[];
    /** The legend's figure for the whole period. */
    readonly summary: string;
  }[];
  readonly unit: Unit;
}

interface PlotProps extends PlotData {
  readonly label: string;
  /** Receives the index of the time under the pointer. */
  readonly onHover: (index: number | undefined) => void;
}

const minute = 60_000;
const timeSteps = [1, 2, 5, 10, 15, 30, 60, 120, 180, 240, 360, 720].map((minutes) => minutes * minute);
const binarySteps = Array.from({ length: 60 }, (_, power) => 2 ** power);
/** Lines differ in more than their colour. */
const dashes = [[], [5, 3], [2, 2]];

export function Plot(props: PlotProps) {
  const format = useFormat();
  const element = useRef<HTMLDivElement>(null);
  const plot = useRef<UPlot>(undefined);
  const { times, lines, label } = props;
  const data = [times, ...lines.map(({ values }) => values)] as UPlot.AlignedData;
  useEffect(() => {
    const target = element.current!;
    const size = () => ({ width: target.clientWidth, height: target.clientHeight });
    const made = new UPlot({ ...size(), ...optionsOf(props, target, format) }, data, target);
    plot.current = made;
    const resizes = new ResizeObserver(() => made.setSize(size()));
    resizes.observe(target);
    const redraw = () => made.redraw();
    const scheme = matchMedia('(prefers-color-scheme: dark)');
    scheme.addEventListener('change', redraw);
    const stopTheme = theme.onChange(redraw);
    return () => {
      stopTheme();
      scheme.removeEventListener('change', redraw);
      resizes.disconnect();
      made.destroy();
    };
  }, [format, lines.length]);
  useEffect(() => plot.current?.setData(data), [times, lines]);
  return <div class="plot" role="img" aria-label={label} ref={element} />;
}

function optionsOf(
  { lines, unit, onHover }: PlotProps,
  target: HTMLElement,
  format: Format,
): Omit<UPlot.Options, 'width' | 'height'> {
  // A canvas knows neither variables nor `light-dark()`, so the element resolves them at each redraw.
  const colour = (css: string) => () => {
    target.style.color = css;
    return getComputedStyle(target).color;
  };
  const grid = { stroke: colour('var(--line)'), width: 1 };
  const axis = { stroke: colour('var(--quiet)'), font: '12px system-ui, sans-serif', grid, ticks: { show: false } };
  const series = lines.map((_, at): UPlot.Series => {
    const stroke = colour(`var(--series-${at + 1})`);
    return {
      stroke,
      width: 1.75,
      dash: dashes[at]!.map((length) => length * devicePixelRatio),
      ...(at === 0 && { fill: colour('var(--series-fill)') }),
      points: { show: false, filter: isolatedPoints, size: 5, fill: stroke },
    };
  });
  return {
    ms: 1,
    padding: [10, 18, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false, y: false } },
    hooks: { setCursor: [({ cursor }) => onHover(cursor.idx ?? undefined)] },
    scales: {
      x: { range: ({ data: [times] }) => [Math.min(times[0]!, times.at(-1)! - 2 * minute), times.at(-1)!] },
      y: { range: (_plot, _min, max) => [0, max > unit.topMin ? 1.1 * max : unit.topMin] },
    },
    axes: [
      { ...axis, size: 26, space: 70, incrs: timeSteps, values: (_plot, ticks) => ticks.map(format.clock) },
      {
        ...axis,
        size: 76,
        space: 28,
        ...(unit.isBinary && { incrs: binarySteps }),
        values: (_plot, ticks) => ticks.map((tick) => unit.text(tick)),
      },
    ],
    series: [{}, ...series],
  };
}

/** A value between two gaps has no line, so it needs a dot. */
function isolatedPoints({ data }: UPlot, series: number): number[] {
  const values = [...data[series]!];
  return values.flatMap((value, at) => (value != null && values[at - 1] == null && values[at + 1] == null ? at : []));
}
