// A button that makes a signed link, with the dialog that chooses its lifetime and shows it.

import { useRef, useState } from 'preact/hooks';
import type { CairnError } from '../../client/browser.js';
import type { Link, LinkTarget } from '../../client/services/access-client.js';
import { toFailure } from '../state/loaded.js';
import { useTexts } from '../state/preferences.js';
import { useSession } from '../state/session.js';
import { Choice } from './choice.js';
import { Failure } from './failure.js';
import { Time } from './time.js';

const hours = [1, 4, 12];

export function ShareLink({ target }: { readonly target: LinkTarget }) {
  const texts = useTexts();
  const { blobs, account } = useSession();
  const dialog = useRef<HTMLDialogElement>(null);
  const [isOpen, setOpen] = useState(false);
  const [link, setLink] = useState<Link>();
  const [error, setError] = useState<CairnError>();
  const [chosen, setChosen] = useState(hours[0]!);
  const isFile = 'file' in target || 'treeFile' in target;
  const [isInline, setInline] = useState(false);
  const lastRequest = useRef(0);
  const make = async (lifetime: number, inline = isInline) => {
    const request = ++lastRequest.current;
    setChosen(lifetime);
    setInline(inline);
    setLink(undefined);
    setError(undefined);
    try {
      const wanted = isFile ? { ...target, inline } : target;
      const made = await (await blobs.access()).createLink(wanted, 3600 * lifetime);
      if (request === lastRequest.current) setLink(made);
    } catch (failure) {
      if (request === lastRequest.current) setError(toFailure(failure));
    }
  };
  const open = () => {
    setOpen(true);
    dialog.current?.showModal();
    void make(chosen);
  };
  return (
    <>
      <button type="button" onClick={open}>
        {texts.share.action}
      </button>
      <dialog ref={dialog} class="share" aria-label={texts.share.title} onClose={() => setOpen(false)}>
        {isOpen && (
          <>
            <h2>{texts.share.title}</h2>
            <p>
              {account === undefined ? texts.share.text : texts.share.textWithLogin}
              {account !== undefined && !('treeFile' in target) && ` ${texts.share.longer}`}
            </p>
            <Choice
              label={texts.share.lifetime}
              value={`${chosen}`}
              options={hours.map((each) => [`${each}`, texts.share.hours(each)])}
              onChoose={(value) => void make(Number(value))}
            />
            {isFile && (
              <label class="check">
                <input type="checkbox" checked={isInline} onChange={() => void make(chosen, !isInline)} />
                {texts.share.inline}
              </label>
            )}
            {error && <Failure error={error} />}
            {link && (
              <p>
                <input
                  readOnly
                  aria-label={texts.share.url}
                  value={link.url}
                  onFocus={(event) => event.currentTarget.select()}
                />
                {texts.accounts.until} <Time at={link.expiresAt} />
              </p>
            )}
            <div class="actions">
              <button type="button" onClick={() => dialog.current?.close()}>
                {texts.close}
              </button>
              {/* The clipboard API exists only in secure contexts (HTTPS or localhost). */}
              {link && navigator.clipboard !== undefined && (
                <button type="button" class="primary" onClick={() => navigator.clipboard.writeText(link.url)}>
                  {texts.copy}
                </button>
              )}
            </div>
          </>
        )}
      </dialog>
    </>
  );
}
