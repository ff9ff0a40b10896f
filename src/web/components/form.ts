// Form handling. Scripts send the data, because the content security policy restricts native form submission.

/** Cancels native submission and returns the form's fields by name. */
export function submitted(event: Event): ReadonlyMap<string, string> {
  event.preventDefault();
  const fields = new FormData(event.currentTarget as HTMLFormElement);
  return new Map([...fields].map(([name, value]) => [name, String(value)]));
}
