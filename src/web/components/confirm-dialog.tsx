// Asks before something is done that cannot be undone. The browser keeps the focus inside, and Escape means no.

import { useEffect, useRef } from 'preact/hooks';
import { useCell } from '../state/cell.js';
import { question } from '../state/confirmations.js';
import { useTexts } from '../state/preferences.js';

export function QuestionDialog() {
  const texts = useTexts();
  const asked = useCell(question);
  const dialog = useRef<HTMLDialogElement>(null);
  useEffect(() => dialog.current?.showModal(), [asked]);
  if (asked === undefined) return null;
  return (
    <dialog ref={dialog} aria-labelledby="question" onClose={() => asked.answer(false)}>
      <h2 id="question">{asked.title}</h2>
      <p>{asked.text}</p>
      <div class="actions">
        <button type="button" onClick={() => asked.answer(false)}>
          {texts.cancel}
        </button>
        <button type="button" class="danger" onClick={() => asked.answer(true)}>
          {asked.action}
        </button>
      </div>
    </dialog>
  );
}
