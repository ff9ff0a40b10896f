// Displays an error with advice on what to do. Its reason selects the text, or else its code.

import type { CairnError } from '../../client/browser.js';
import { useTexts } from '../state/preferences.js';

/** Error codes that share the text of another code. */
const alike: Readonly<Record<string, string>> = {
  unavailable: 'unreachable',
  out_of_range: 'invalid_argument',
  digest_mismatch: 'conflict',
  already_exists: 'failed_precondition',
  replication_failed: 'no_node',
  too_few_replicas: 'no_node',
};

export function Failure({
  error,
  onRetry,
}: {
  readonly error: CairnError;
  readonly onRetry?: (() => void) | undefined;
}) {
  const texts = useTexts();
  const code = alike[error.code] ?? error.code;
  const [title, advice] = texts.errors[error.reason ?? code] ?? texts.errors[code] ?? texts.errors.other!;
  return (
    <div class="failure" role="alert">
      <p>
        <strong>{texts.sentence(title)}</strong>
        {advice}
      </p>
      <p class="quiet">{error.message}</p>
      {onRetry && (
        <button type="button" onClick={onRetry}>
          {texts.retry}
        </button>
      )}
    </div>
  );
}
