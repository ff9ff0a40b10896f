// A sparkline with its current value.

export interface ChartProps {
  readonly label: string;
  readonly value: string;
  /** Oldest first. Undefined marks a missing sample. */
  readonly values: readonly (number | undefined)[];
  /** The number of samples in a full chart. */
  readonly countMax: number;
  /** The maximum of the y axis. Defaults to the highest value. */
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
