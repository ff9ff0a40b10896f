// The fields of a form that edit a list of grants.

import { useRef } from 'preact/hooks';
import { protocolLimits } from '../../base/limits/protocol.js';
import type { GrantInfo } from '../../client/services/account-client.js';
import { useTexts } from '../state/preferences.js';
import { useSession } from '../state/session.js';

const operations = ['read', 'write', 'delete', 'cache'] as const;

export const newGrant: GrantInfo = { namespace: '', operations: ['read'] };

export interface GrantFieldsProps {
  readonly grants: readonly GrantInfo[];
  readonly onChange: (grants: readonly GrantInfo[]) => void;
}

export function GrantFields({ grants, onChange }: GrantFieldsProps) {
  const texts = useTexts();
  const { namespaces } = useSession();
  const addButton = useRef<HTMLButtonElement>(null);
  const fields = (grant: GrantInfo, at: number) => {
    const change = (changes: Partial<GrantInfo>) => onChange(grants.with(at, { ...grant, ...changes }));
    const toggle = (toggled: string) =>
      change({ operations: operations.filter((each) => grant.operations.includes(each) !== (each === toggled)) });
    const remove = () => {
      onChange(grants.toSpliced(at, 1));
      addButton.current?.focus();
    };
    return (
      <fieldset key={at} aria-label={texts.accounts.grant(at + 1)}>
        <label>
          {texts.cache.namespace}
          <input
            value={grant.namespace}
            placeholder={namespaces[0] ?? 'web/main'}
            autocapitalize="none"
            spellcheck={false}
            required
            onInput={({ currentTarget }) => change({ namespace: currentTarget.value.trim() })}
          />
        </label>
        {operations.map((each) => (
          <label key={each} class="operation">
            {/* One is required, because the server gives a grant without operations all that it can. */}
            <input
              type="checkbox"
              checked={grant.operations.includes(each)}
              required={grant.operations.length === 0}
              onChange={() => toggle(each)}
            />
            {texts.accounts.operations[each]}
          </label>
        ))}
        {grants.length > 1 && (
          <button type="button" class="link" onClick={remove}>
            {texts.remove}
          </button>
        )}
      </fieldset>
    );
  };
  return (
    <div class="grants">
      {grants.map(fields)}
      <button
        type="button"
        class="link"
        ref={addButton}
        disabled={grants.length >= protocolLimits.grantsCountMax}
        onClick={() => onChange([...grants, newGrant])}
      >
        {texts.accounts.addGrant}
      </button>
    </div>
  );
}
