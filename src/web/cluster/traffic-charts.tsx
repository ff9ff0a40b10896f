// Traffic charts for the server that serves this UI, sampled from its metrics while the view is open.

import { useRef } from 'preact/hooks';
import { systemClock } from '../../base/clock.js';
import { Chart } from '../components/chart.js';
import { useLoaded } from '../state/loaded.js';
import { useTexts } from '../state/preferences.js';
import { readText, useSession } from '../state/session.js';
import { useFormat } from '../state/use-format.js';
import { type Lookup, parseMetrics, type Totals, type Traffic, trafficBetween } from './metrics.js';

const pollMilliseconds = 2000;
/** Five minutes. */
const samplesCount = 150;

export function TrafficCharts() {
  const texts = useTexts();
  const format = useFormat();
  const session = useSession();
  const last = useRef<Totals>();
  const samples = useRef<readonly Traffic[]>([]);
  const { value: traffic = [] } = useLoaded(
    async (signal) => {
      const totals = parseMetrics(await readText(session, 'metrics', signal), systemClock.monotonic());
      const next = last.current && trafficBetween(last.current, totals);
      last.current = totals;
      if (next !== undefined) samples.current = [...samples.current, next].slice(-samplesCount);
      return samples.current;
    },
    [session],
    pollMilliseconds,
  );
  const now = traffic.at(-1);
  const charts = [
    chart(texts.cluster.received, ({ bytesInPerSecond }) => bytesInPerSecond, perSecond(format.bytes)),
    chart(texts.cluster.sent, ({ bytesOutPerSecond }) => bytesOutPerSecond, perSecond(format.bytes)),
    chart(
      texts.cluster.calls,
      ({ callsPerSecond }) => callsPerSecond,
      perSecond((value) => format.number(value, 1)),
    ),
    chart(texts.cluster.latency, ({ median }) => median, milliseconds),
    chart(texts.cluster.latency95, ({ p95 }) => p95, milliseconds),
    ...(['blobs', 'keys', 'cache'] as const).flatMap(hitRate),
  ];
  return (
    <section>
      <h2>
        {texts.cluster.traffic} <span class="quiet">{texts.cluster.lastMinutes}</span>
      </h2>
      {now === undefined ? <p class="quiet">{texts.cluster.collecting}</p> : <div class="charts">{charts}</div>}
    </section>
  );

  /** Omits the chart until there has been a lookup of this kind. */
  function hitRate(lookup: Lookup) {
    const of = ({ hitRates }: Traffic) => hitRates[lookup];
    if (traffic.every((sample) => of(sample) === undefined)) return [];
    return [chart(texts.cluster.found[lookup], of, (value) => `${format.number(100 * value)} %`, 1)];
  }

  function chart(
    label: string,
    of: (sample: Traffic) => number | undefined,
    text: (value: number) => string,
    top?: number,
  ) {
    const value = now && of(now);
    const values = traffic.map(of);
    return (
      <Chart
        key={label}
        label={label}
        value={value === undefined ? '–' : text(value)}
        values={values}
        countMax={samplesCount}
        top={top}
      />
    );
  }

  function perSecond(text: (value: number) => string): (value: number) => string {
    return (value) => texts.cluster.perSecond(text(value));
  }

  function milliseconds(seconds: number): string {
    return `${format.number(1000 * seconds, seconds < 0.01 ? 1 : 0)} ms`;
  }
}
