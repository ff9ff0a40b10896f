// How a number went, as a line, with its last value in words.

export interface ChartProps {
  readonly label: string;
  /** The last value as people read it. */
  readonly value: string;
  /** The oldest first. Undefined where nothing is known. */
  readonly values: readonly (number | undefined)[];
  /** How many there will be when the chart is full. */
  readonly countMax: number;
  /** What the top of the chart stands for; the highest value, unless it is given. */
  readonly top?: number | undefined;
}

const [width, height] = [240, 48];

export function Chart({ label, value, values, countMax, top }: ChartProps) {
  const most = top ?? Math.max(...values.map((each) => each ?? 0), Number.MIN_VALUE);
  const first = countMax - values.length;
  const points = values.flatMap((each, index) =>
    each === undefined
      ? []
      : [`${((first + index) / (countMax - 1)) * width},${(height - 2 - (each / most) * (height - 4)).toFixed(1)}`],
  );
  return (
    <figure class="chart">
      <figcaption>
        {label} <strong>{value}</strong>
      </figcaption>
      <svg viewBox={`0 0 ${width} ${height}`} preserveAspectRatio="none" aria-hidden="true">
        <polyline points={points.join(' ')} vector-effect="non-scaling-stroke" />
      </svg>
    </figure>
  );
}
