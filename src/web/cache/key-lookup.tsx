// The form that shows one cache key, or why it misses.

import { useState } from 'preact/hooks';
import { mayBeMisnamed } from '../../base/names/miss-cause.js';
import { hasGateway } from '../../base/names/namespace.js';
import { describeWriter } from '../../base/names/writer.js';
import type { CairnError } from '../../client/browser.js';
import type { CacheKeyState } from '../../client/services/retention-client.js';
import { Fact, Facts } from '../components/facts.js';
import { Failure } from '../components/failure.js';
import { submitted } from '../components/form.js';
import { Time } from '../components/time.js';
import { toFailure } from '../state/loaded.js';
import { useTexts } from '../state/preferences.js';
import { useSession } from '../state/session.js';
import { useFormat } from '../state/use-format.js';

export function KeyLookup({ namespaces }: { readonly namespaces: readonly string[] }) {
  const { cache: texts } = useTexts();
  const { blobs } = useSession();
  const [outcome, setOutcome] = useState<{ states?: readonly CacheKeyState[]; error?: CairnError }>({});
  const submit = async (event: Event) => {
    const fields = submitted(event);
    const [namespace = '', key = ''] = ['namespace', 'key'].map((name) => fields.get(name)?.trim());
    setOutcome({});
    try {
      setOutcome({ states: await (await blobs.retention()).explainCacheKey(namespace, key) });
    } catch (error) {
      setOutcome({ error: toFailure(error) });
    }
  };
  return (
    <section>
      <h2>{texts.whyMiss}</h2>
      <p class="caption">{texts.whyMissMeaning}</p>
      <form class="tools" onSubmit={submit}>
        <label>
          {texts.namespace}
          <input name="namespace" list="cache-namespaces" placeholder="turbo/web" spellcheck={false} required />
        </label>
        <datalist id="cache-namespaces">
          {namespaces.filter(hasGateway).map((name) => (
            <option key={name} value={name} />
          ))}
        </datalist>
        <label>
          {texts.key}
          <input name="key" size={40} spellcheck={false} required />
        </label>
        <button type="submit">{texts.explain}</button>
      </form>
      {outcome.error && <Failure error={outcome.error} />}
      <div aria-live="polite">
        {outcome.states?.map((state, index) => (
          <KeyFacts key={index} state={state} isFallback={index > 0} />
        ))}
        {outcome.states && mayBeMisnamed(outcome.states) && (
          <p class="caption">
            {outcome.states[0]?.namespace.startsWith('http/') ? texts.checkPath : texts.checkSpelling}
          </p>
        )}
      </div>
    </section>
  );
}

function KeyFacts({ state, isFallback }: { readonly state: CacheKeyState; readonly isFallback: boolean }) {
  const { cache: texts, size } = useTexts();
  const format = useFormat();
  const { namespace, key, missCause, limit, bytes, writer, writtenAt, usedAt, removedAt, refusedAt } = state;
  const outcome = missCause === 'quota' && refusedAt !== undefined ? 'refusedByQuota' : (missCause ?? 'hit');
  const limitName = limit && texts.limits[limit.kind](limit.namespace ?? '');
  const time = (at: number | undefined) => at !== undefined && <Time at={at} />;
  return (
    <Facts>
      <Fact name={isFallback ? texts.fallback : texts.namespace}>{namespace}</Fact>
      <Fact name={texts.key}>{key}</Fact>
      <Fact name={texts.lookup}>{texts.outcomes[outcome]}</Fact>
      <Fact name={texts.limitToRaise}>
        {limitName && limit.bytes ? texts.limitNow(limitName, format.bytes(limit.bytes)) : limitName}
      </Fact>
      <Fact name={size}>{bytes !== undefined && format.bytes(bytes)}</Fact>
      <Fact name={texts.written}>{time(writtenAt)}</Fact>
      <Fact name={texts.writer}>{writer && describeWriter(writer)}</Fact>
      <Fact name={texts.lastUse}>{time(usedAt)}</Fact>
      <Fact name={texts.removed}>{time(removedAt)}</Fact>
      <Fact name={texts.refused}>{time(refusedAt)}</Fact>
    </Facts>
  );
}
