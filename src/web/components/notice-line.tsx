// Tells what the last button has done, or why it has not.

import { useCell } from '../state/cell.js';
import { notice } from '../state/notice.js';
import { useTexts } from '../state/preferences.js';
import { Failure } from './failure.js';

export function NoticeLine() {
  const texts = useTexts();
  const told = useCell(notice);
  if (told === undefined) return null;
  const close = () => {
    notice.value = undefined;
  };
  return (
    <div class="notice">
      {typeof told === 'string' ? <p role="status">{told}</p> : <Failure error={told} />}
      <button type="button" class="link" onClick={close}>
        {texts.close}
      </button>
    </div>
  );
}
