// Reports an upload that closing the tab interrupted. The browser cannot reopen files, so the user must reselect them.

import { useCell } from '../state/cell.js';
import { useTexts } from '../state/preferences.js';
import { forgetInterrupted, interrupted } from '../uploads/uploads.js';

export function InterruptedUpload() {
  const texts = useTexts();
  const left = useCell(interrupted);
  if (left === undefined) return null;
  return (
    <div class="notice" role="status">
      <p>
        <strong>{texts.sentence(texts.uploads.interrupted(left.count, left.folder))}</strong>
        {texts.uploads.interruptedAdvice}
      </p>
      <button type="button" class="link" onClick={forgetInterrupted}>
        {texts.uploads.forget}
      </button>
    </div>
  );
}
