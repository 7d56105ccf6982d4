import { useSyncExternalStore } from 'react';

type Params = Record<string, string | undefined>;

function subscribe(listener: () => void): () => void {
  addEventListener('hashchange', listener);
  return () => removeEventListener('hashchange', listener);
}

/** The page and its parameters in an address such as #/tables?name=shop.orders. */
export function useRoute(): { page: string; params: Params } {
  const hash = useSyncExternalStore(subscribe, () => location.hash);
  const [, page = '', search] = /^#?(?:\/([^?]*))?(.*)/.exec(hash) ?? [];
  return { page, params: Object.fromEntries(new URLSearchParams(search)) };
}

export function href(page: string, params: Params = {}): string {
  const search = new URLSearchParams(Object.entries(params).flatMap(([name, value]) => (value ? [[name, value]] : [])));
  return `#/${page}${search.size ? `?${search}` : ''}`;
}

export function go(page: string, params?: Params): void {
  location.hash = href(page, params);
}
