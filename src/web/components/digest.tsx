// An abbreviated digest, with a button that copies the full value.

import { useState } from 'preact/hooks';
import { sleep, systemClock } from '../../base/clock.js';
import { useTexts } from '../state/preferences.js';

const shownDigits = 12;
const copiedNoticeMilliseconds = 1500;

export function DigestText({ digest }: { readonly digest: string }) {
  const texts = useTexts();
  const [isCopied, setCopied] = useState(false);
  const copy = async () => {
    await navigator.clipboard.writeText(digest);
    setCopied(true);
    await sleep(systemClock, copiedNoticeMilliseconds);
    setCopied(false);
  };
  const hex = digest.replace('blake3:', '');
  return (
    <span class="digest">
      <code title={digest}>{hex.slice(0, shownDigits)}…</code>
      {/* The clipboard API exists only in secure contexts (HTTPS or localhost). */}
      {navigator.clipboard !== undefined && (
        <button type="button" class="link" onClick={copy}>
          {isCopied ? texts.copied : texts.copy}
          <span class="hidden"> {texts.digest}</span>
        </button>
      )}
    </span>
  );
}
