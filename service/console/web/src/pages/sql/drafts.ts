import type { Me } from '../../api/session';

/** The text of the editor and the recent scripts, which are stored for each user in this tab. */
export interface Drafts {
  text: string;
  recent: string[];
}

export function loadDrafts({ user }: Me): Drafts {
  return { text: '', recent: [], ...JSON.parse(sessionStorage.getItem(`kalam.sql.${user}`) ?? '{}') };
}

/** Stores drafts, except for those that may contain a password or would fill the storage. */
export function saveDrafts(me: Me, change: Partial<Drafts>): void {
  const mayStore = (sql: string): boolean => sql.length < 50_000 && !/\b(password|secret_access_key)\b/i.test(sql);
  const { text, recent } = { ...loadDrafts(me), ...change };
  const kept: Drafts = { text: mayStore(text) ? text : '', recent: [...new Set(recent)].filter(mayStore).slice(0, 20) };
  sessionStorage.setItem(`kalam.sql.${me.user}`, JSON.stringify(kept));
}
