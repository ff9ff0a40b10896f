// The form that creates a token. The token's secret is shown only once.

import { useState } from 'preact/hooks';
import type { CairnError } from '../../client/browser.js';
import type { GrantInfo, TokenInfo } from '../../client/services/account-client.js';
import { Failure } from '../components/failure.js';
import { submitted } from '../components/form.js';
import { toFailure } from '../state/loaded.js';
import { useTexts } from '../state/preferences.js';
import { useSession } from '../state/session.js';
import { GrantFields, newGrant } from './grant-fields.js';

const daySeconds = 24 * 3600;
const scopes = ['read', 'grants', 'all'] as const;
type Scope = (typeof scopes)[number];
type CreatedToken = TokenInfo & { readonly token: string };

interface NewTokenFormProps {
  readonly account: string;
  /** The ids of the tokens that the user has just revoked. */
  readonly revoked: readonly string[];
  readonly onCreated: () => void;
}

export function NewTokenForm({ account, revoked, onCreated }: NewTokenFormProps) {
  const { accounts: texts } = useTexts();
  const { blobs } = useSession();
  const [label, setLabel] = useState('');
  const [scope, setScope] = useState<Scope>('read');
  const [grants, setGrants] = useState<readonly GrantInfo[]>([newGrant]);
  const [outcome, setOutcome] = useState<{ isBusy?: true; created?: CreatedToken; error?: CairnError }>({});
  const submit = async (event: Event) => {
    const seconds = Number(submitted(event).get('days')) * daySeconds;
    if (outcome.isBusy) return;
    setOutcome({ isBusy: true });
    const rights = { read: { operations: ['read'] as const }, grants: { grants }, all: {} }[scope];
    try {
      setOutcome({ created: await (await blobs.accounts()).createToken({ account, label, seconds, ...rights }) });
      setLabel('');
      onCreated();
    } catch (error) {
      setOutcome({ error: toFailure(error) });
    }
  };
  return (
    <>
      <form class="tools" onSubmit={submit}>
        <label>
          {texts.label}
          <input value={label} onInput={({ currentTarget }) => setLabel(currentTarget.value)} required />
        </label>
        <label>
          {texts.days}
          <input name="days" type="number" min="1" max="3650" defaultValue="90" required />
        </label>
        <label>
          {texts.may}
          <select value={scope} onChange={({ currentTarget }) => setScope(currentTarget.value as Scope)}>
            {scopes.map((each) => (
              <option key={each} value={each}>
                {texts.scopes[each]}
              </option>
            ))}
          </select>
        </label>
        {scope === 'grants' && <GrantFields grants={grants} onChange={setGrants} />}
        <button type="submit">{texts.makeToken}</button>
      </form>
      {outcome.error && <Failure error={outcome.error} />}
      {outcome.created && !revoked.includes(outcome.created.id) && <Secret {...outcome.created} />}
    </>
  );
}

function Secret({ token, parentId }: CreatedToken) {
  const texts = useTexts();
  const [isCopied, setCopied] = useState(false);
  return (
    <div class="notice" role="status">
      <p>{texts.accounts.made}</p>
      {/* The clipboard API exists only in secure contexts (HTTPS or localhost). */}
      {navigator.clipboard !== undefined && (
        <button
          type="button"
          class="link"
          onClick={() => navigator.clipboard.writeText(token).then(() => setCopied(true))}
        >
          {isCopied ? texts.copied : texts.copy}
        </button>
      )}
      <pre>{token}</pre>
      {parentId !== undefined && <strong>{texts.accounts.endsWithLogin}</strong>}
    </div>
  );
}
