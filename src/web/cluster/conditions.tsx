// The cluster's health conditions, each with its cause and remedy. The server supplies the text, in English.

import type { Condition } from '../../base/monitoring/health.js';
import { useTexts } from '../state/preferences.js';

export function Conditions({ conditions }: { readonly conditions: readonly Condition[] }) {
  const texts = useTexts();
  if (conditions.length === 0) return null;
  return (
    <ul class="conditions">
      {conditions.map(({ code, state, node, message, advice }) => (
        <li key={`${code} ${node}`}>
          <strong>{[node, texts.cluster.states[state]].filter(Boolean).join(', ')}</strong>
          <span lang="en">{message}</span>
          <span class="advice">
            {texts.labelled(texts.cluster.remedy, '')}
            <span lang="en">
              {advice.split('`').map((text, index) => (index % 2 === 1 ? <code key={text}>{text}</code> : text))}
            </span>{' '}
          </span>
        </li>
      ))}
    </ul>
  );
}
