// A debounced search field that filters a list.

import { useEffect, useRef, useState } from 'preact/hooks';
import { systemClock } from '../../base/clock.js';

const pauseMilliseconds = 200;

export interface SearchFieldProps {
  readonly label: string;
  readonly initial?: string;
  readonly onSearch: (text: string) => void;
}

export function SearchField({ label, initial = '', onSearch }: SearchFieldProps) {
  const [text, setText] = useState(initial);
  const latest = useRef(onSearch);
  latest.current = onSearch;
  useEffect(() => systemClock.after(pauseMilliseconds, () => latest.current(text)), [text]);
  return (
    <input
      type="search"
      value={text}
      placeholder={label}
      aria-label={label}
      spellcheck={false}
      onInput={({ currentTarget }) => setText(currentTarget.value)}
    />
  );
}
