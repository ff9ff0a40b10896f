// A button whose action needs a name. The dialog stays open until the action succeeds, so that the name can be corrected.

import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { CairnError } from '../../client/browser.js';
import { toFailure } from '../state/loaded.js';
import { useTexts } from '../state/preferences.js';
import { Failure } from './failure.js';
import { submitted } from './form.js';

export interface NameDialogProps {
  /** The label of both buttons, and the dialog's title. */
  readonly action: string;
  readonly text: string;
  readonly label: string;
  readonly suggested: string;
  /** Resolves to false if the user has backed out, which keeps the dialog open. */
  readonly onSubmit: (name: string) => Promise<void> | Promise<boolean>;
}

export function NameDialog(props: NameDialogProps) {
  const [isOpen, setOpen] = useState(false);
  return (
    <>
      <button type="button" onClick={() => setOpen(true)}>
        {props.action}
      </button>
      {isOpen && <OpenDialog {...props} onClose={() => setOpen(false)} />}
    </>
  );
}

function OpenDialog({
  action,
  text,
  label,
  suggested,
  onSubmit,
  onClose,
}: NameDialogProps & { readonly onClose: () => void }) {
  const texts = useTexts();
  const dialog = useRef<HTMLDialogElement>(null);
  const [isBusy, setBusy] = useState(false);
  const [error, setError] = useState<CairnError>();
  useLayoutEffect(() => {
    dialog.current!.showModal();
    const start = suggested.lastIndexOf('/') + 1;
    const dot = suggested.lastIndexOf('.');
    dialog.current!.querySelector('input')!.setSelectionRange(start, dot > start ? dot : suggested.length);
  }, []);
  const submit = async (event: Event) => {
    const name = submitted(event).get('name')!;
    setBusy(true);
    setError(undefined);
    await onSubmit(name).then(
      (isDone) => isDone !== false && dialog.current?.close(),
      (failure: unknown) => setError(toFailure(failure)),
    );
    setBusy(false);
  };
  return (
    <dialog
      ref={dialog}
      class="name"
      aria-label={action}
      onClose={onClose}
      onCancel={(event) => isBusy && event.preventDefault()}
    >
      <form onSubmit={submit}>
        <h2>{action}</h2>
        <p>{text}</p>
        <label>
          {label}
          <input name="name" defaultValue={suggested} required autocomplete="off" spellcheck={false} />
        </label>
        {error && <Failure error={error} />}
        <div class="actions">
          <button type="button" disabled={isBusy} onClick={() => dialog.current?.close()}>
            {texts.cancel}
          </button>
          <button type="submit" class="primary" disabled={isBusy}>
            {isBusy ? texts.working : action}
          </button>
        </div>
      </form>
    </dialog>
  );
}
