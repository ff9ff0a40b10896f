// The part of a browser's XMLHttpRequest that Google's gRPC-Web client uses: that client has no other way to reach a server.

export class XmlHttpRequest {
  onreadystatechange: (() => void) | null = null;
  readyState = 0;
  status = 0;
  statusText = '';
  responseText = '';
  readonly #abort = new AbortController();
  readonly #headers = new Headers();
  #responseHeaders = new Headers();
  #method = '';
  #url = '';

  open(method: string, url: string): void {
    this.#method = method;
    this.#url = url;
    this.#enter(1);
  }

  setRequestHeader(name: string, value: string): void {
    this.#headers.append(name, value);
  }

  getResponseHeader(name: string): string | null {
    return this.#responseHeaders.get(name);
  }

  getAllResponseHeaders(): string {
    return [...this.#responseHeaders].map(([name, value]) => `${name}: ${value}\r\n`).join('');
  }

  send(body: string | Uint8Array<ArrayBuffer>): void {
    // Without a response, the status stays 0.
    this.#run(body).catch(() => this.#enter(4));
  }

  abort(): void {
    this.#abort.abort();
  }

  async #run(body: string | Uint8Array<ArrayBuffer>): Promise<void> {
    const { signal } = this.#abort;
    const response = await fetch(this.#url, { method: this.#method, headers: this.#headers, body, signal });
    this.#responseHeaders = response.headers;
    this.status = response.status;
    this.statusText = response.statusText;
    this.#enter(2);
    const text = new TextDecoder();
    for await (const piece of response.body!) {
      this.responseText += text.decode(piece, { stream: true });
      this.#enter(3);
    }
    this.#enter(4);
  }

  #enter(state: number): void {
    this.readyState = state;
    this.onreadystatechange?.();
  }
}
