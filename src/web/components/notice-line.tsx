// Displays the outcome of the last user action.

import { useCell } from '../state/cell.js';
import { notice } from '../state/notice.js';
import { useTexts } from '../state/preferences.js';
import { Failure } from './failure.js';

export function NoticeLine() {
  const texts = useTexts();
  const current = useCell(notice);
  if (current === undefined) return null;
  const close = () => {
    notice.value = undefined;
  };
  return (
    <div class="notice">
      {typeof current === 'string' ? <p role="status">{current}</p> : <Failure error={current} />}
      <button type="button" class="link" onClick={close}>
        {texts.close}
      </button>
    </div>
  );
}
