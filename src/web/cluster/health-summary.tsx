// The deployment's health in one sentence, followed by its conditions.

import type { ComponentChildren } from 'preact';
import type { ServerClusterInfo } from '../../client/services/cluster-client.js';
import { useTexts } from '../state/preferences.js';
import { hrefTo } from '../state/route.js';
import { Conditions } from './conditions.js';

export interface HealthSummaryProps {
  readonly info: ServerClusterInfo;
  readonly children?: ComponentChildren;
}

export function HealthSummary({ info, children }: HealthSummaryProps) {
  const { cluster: texts, sentence } = useTexts();
  const { state, conditions, parts } = info.health;
  const isAlone = info.totalNodes <= 1;
  const healthy = isAlone ? texts.alone : texts.healthy;
  const redundancy = isAlone ? texts.aloneAdvice : parts.replicas && texts.replicated;
  return (
    <div class={`summary health-${state}`} role="status">
      <p>
        <strong>{sentence(state === 'ok' ? healthy : texts.unhealthy[state])}</strong>
        {state === 'ok' && (parts.bucket ? texts.inBucket : redundancy)}
      </p>
      {conditions.length > 0 && <a href={hrefTo('docs', 'reference', 'conditions.md')}>{texts.aboutConditions}</a>}
      <Conditions conditions={conditions} />
      {children}
    </div>
  );
}
