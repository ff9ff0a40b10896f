// Upload progress, with one card per upload.

import { Failure } from '../components/failure.js';
import { useCell } from '../state/cell.js';
import { useTexts } from '../state/preferences.js';
import { useFormat } from '../state/use-format.js';
import { hasLostServer, type Upload, type UploadProgress } from './upload.js';
import { dismissUpload, resumeUpload, uploads } from './uploads.js';

export function UploadPanel() {
  const texts = useTexts();
  const all = useCell(uploads);
  if (all.length === 0) return null;
  return (
    <section class="uploads" aria-label={texts.uploads.title}>
      {all.map((upload, index) => (
        <UploadCard key={index} upload={upload} />
      ))}
    </section>
  );
}

function UploadCard({ upload }: { readonly upload: Upload }) {
  const texts = useTexts();
  const format = useFormat();
  const progress = useCell(upload.progress);
  const { state, totalBytes, sentBytes, presentBytes, storedCount, failures, failedCount, error } = progress;
  const doneBytes = sentBytes + presentBytes;
  const title = {
    waiting: texts.uploads.waiting,
    running: texts.uploads.running(upload.files.length),
    paused: texts.uploads.paused,
    over: texts.uploads.over(storedCount),
    broken: hasLostServer(progress) ? texts.uploads.lost : texts.uploads.broken,
  }[state];
  return (
    <article class="card">
      <header>
        <h2>{title}</h2>
        {state === 'running' && (
          <button type="button" onClick={() => upload.pause()}>
            {texts.uploads.pause}
          </button>
        )}
        {(state === 'paused' || state === 'broken') && (
          <button type="button" class="primary" onClick={() => resumeUpload(upload)}>
            {texts.uploads.resume}
          </button>
        )}
        {state !== 'running' && (
          <button type="button" onClick={() => dismissUpload(upload)}>
            {state === 'over' ? texts.uploads.dismiss : texts.cancel}
          </button>
        )}
      </header>
      {state !== 'over' && <progress max={Math.max(1, totalBytes)} value={doneBytes} aria-label={title} />}
      <p class="quiet">
        {state === 'over'
          ? texts.uploads.sent(format.bytes(sentBytes), format.bytes(presentBytes))
          : [texts.uploads.progress(format.bytes(doneBytes), format.bytes(totalBytes)), ...speedOf(progress)].join(
              ' · ',
            )}
      </p>
      {failedCount > 0 && (
        <details>
          <summary>{texts.uploads.failed(failedCount)}</summary>
          <ul>
            {failures.map(({ name, message }) => (
              <li key={name}>
                {name} <span class="quiet">{message}</span>
              </li>
            ))}
            {failedCount > failures.length && <li>{texts.uploads.andMore(failedCount - failures.length)}</li>}
          </ul>
        </details>
      )}
      {error && <Failure error={error} />}
    </article>
  );

  function speedOf({ bytesPerSecond: rate }: UploadProgress): string[] {
    if (rate === undefined || rate <= 0) return [];
    return [texts.uploads.rate(format.bytes(rate)), texts.uploads.left(timeText((totalBytes - doneBytes) / rate))];
  }

  function timeText(seconds: number): string {
    const { seconds: inSeconds, minutes, hours } = texts.uploads;
    if (seconds < 90) return inSeconds(Math.ceil(seconds));
    return seconds < 5400 ? minutes(Math.round(seconds / 60)) : hours(Math.round(seconds / 3600));
  }
}
