// The charts of one server's history.

import { type Activity, type History, hitRate, quantile, type Sample, sumOf } from '../../base/monitoring/history.js';
import { Chart } from '../components/chart.js';
import type { Unit } from '../components/plot.js';
import { useTexts } from '../state/preferences.js';
import { useFormat } from '../state/use-format.js';
import { timeline } from './timeline.js';

export function HistoryCharts({ history }: { readonly history: History }) {
  const { overview: texts, store, chart } = useTexts();
  const format = useFormat();
  const { samples, bounds, backend, limitBytes } = history;
  const points = timeline(samples);
  const times = points.map(({ time }) => time);
  const whole: Sample = { ...samples.at(-1)!, ...sumOf(samples) };

  const percent: Unit = { text: format.percent, topMin: 1 };
  const bytes: Unit = { text: format.bytes, topMin: 1024, isBinary: true };
  const byteRate: Unit = { ...bytes, text: (value) => texts.perSecond(format.bytes(value)) };
  const rate: Unit = { text: (value) => texts.perSecond(format.number(value, value < 10 ? 2 : 1)), topMin: 1 };
  const duration: Unit = {
    text: (seconds) =>
      seconds >= 1 ? `${format.number(seconds, 1)} s` : `${format.number(1000 * seconds, seconds < 0.01 ? 2 : 1)} ms`,
    topMin: 0.001,
  };

  /** A line without any value is left out. */
  const line = (name: string, of: (sample: Sample) => number | undefined, summary: string) => {
    const values = points.map(({ sample }) => (sample && of(sample)) ?? null);
    return values.some((value) => value !== null) ? [{ name, values, summary }] : [];
  };
  const level = (name: string, unit: Unit, of: (sample: Sample) => number | undefined) => {
    const overall = of(whole);
    return line(name, of, overall === undefined ? chart.noValue : unit.text(overall));
  };
  const flow = (name: string, total: (value: number) => string, of: (activity: Activity) => number) =>
    line(name, (sample) => (1000 * of(sample)) / (sample.end - sample.start), texts.total(total(of(whole))));

  // Elsewhere, a blob that is missing is only one that a client is about to upload.
  const isCache = limitBytes !== undefined || whole.keyHits + whole.keyMisses > 0;
  const hits = [
    ...level(texts.keys, percent, ({ keyHits, keyMisses }) => hitRate(keyHits, keyMisses)),
    ...(isCache ? level(texts.blobs, percent, ({ blobHits, blobMisses }) => hitRate(blobHits, blobMisses)) : []),
    ...level(texts.local, percent, ({ localHits, localMisses }) => hitRate(localHits, localMisses)),
  ];
  const throughput = [
    ...flow(texts.sent, format.bytes, ({ sentBytes }) => sentBytes),
    ...flow(texts.received, format.bytes, ({ receivedBytes }) => receivedBytes),
  ];
  const requests = flow(texts.requests, format.number, (activity) => activity.requests);
  const latencies = [
    ...level(texts.median, duration, ({ latency }) => quantile(latency, bounds.latency, 0.5)),
    ...level(texts.percentile95, duration, ({ latency }) => quantile(latency, bounds.latency, 0.95)),
  ];
  const sizes = [
    ...level(store.storedBytes, bytes, ({ usage }) => usage?.storedBytes ?? usage?.bytes),
    ...level(store.blobBytes, bytes, ({ usage }) => usage?.bytes),
  ];
  const evicted = flow(texts.evicted, format.bytes, ({ evictedBytes }) => evictedBytes);
  return (
    <>
      <div class="charts">
        {(isCache || hits.length > 0) && (
          <Chart title={texts.hitRate} times={times} unit={percent} lines={hits} empty={texts.noLookups} />
        )}
        <Chart title={texts.throughput} times={times} unit={byteRate} lines={throughput} />
        <Chart title={texts.requests} times={times} unit={rate} lines={requests} />
        <Chart title={texts.latency} times={times} unit={duration} lines={latencies} empty={texts.noRequests} />
        <Chart title={texts.sizes[backend]} times={times} unit={bytes} lines={sizes} empty={store.unknown} />
        {limitBytes !== undefined && <Chart title={texts.eviction} times={times} unit={byteRate} lines={evicted} />}
      </div>
      {points.some(({ sample }) => sample === undefined) && <p class="caption">{texts.gaps}</p>}
    </>
  );
}
