// The modal dialog that confirms an irreversible action. The browser traps focus in it, and Escape cancels.

import { useEffect, useRef } from 'preact/hooks';
import { useCell } from '../state/cell.js';
import { confirmation } from '../state/confirmations.js';
import { useTexts } from '../state/preferences.js';

export function ConfirmDialog() {
  const texts = useTexts();
  const request = useCell(confirmation);
  const dialog = useRef<HTMLDialogElement>(null);
  useEffect(() => dialog.current?.showModal(), [request]);
  if (request === undefined) return null;
  return (
    <dialog ref={dialog} aria-labelledby="confirmation" onClose={() => request.close(false)}>
      <h2 id="confirmation">{request.title}</h2>
      <p>{request.text}</p>
      <div class="actions">
        <button type="button" onClick={() => request.close(false)}>
          {texts.cancel}
        </button>
        <button type="button" class="danger" onClick={() => request.close(true)}>
          {request.action}
        </button>
      </div>
    </dialog>
  );
}
