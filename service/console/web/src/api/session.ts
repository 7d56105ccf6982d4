import { createContext, useContext } from 'react';
import { literal } from '../text/sql';
import { client, problemOf, request } from './http';

export interface Me {
  user: string;
  postgres_port?: number;
  superuser?: boolean;
  privileges?: string[];
  schemas?: Record<string, string[]>;
  tables?: Record<string, string[]>;
}

export const MeContext = createContext<Me>({ user: '' });
export const useMe = (): Me => useContext(MeContext);

/** Reports whether the user has a privilege on the server, a schema, a table or any of its columns. */
export function may(me: Me, privilege: string, on?: { schema: string; name?: string }): boolean {
  const lists = on ? [me.schemas?.[on.schema], me.tables?.[`${on.schema}.${on.name}`]] : [me.privileges];
  return Boolean(me.superuser) || lists.some((list) => list?.some((held) => held.split(' ')[0] === privilege));
}

/** The ID of the token that the console has created for this tab, if any. */
export const tokenID = sessionStorage.getItem('kalam.tokenID');

function restart(token?: string, id?: string): void {
  for (const key of Object.keys(sessionStorage)) if (key.startsWith('kalam.token')) sessionStorage.removeItem(key);
  if (token) sessionStorage.setItem('kalam.token', token);
  if (id) sessionStorage.setItem('kalam.tokenID', id);
  location.reload();
}

/**
 * Runs a statement and returns its first row. It authenticates with the password if there is one,
 * because the token of an ordinary user can neither create tokens nor change passwords.
 */
export async function runWithPassword(
  user: string,
  password: string,
  sql: string,
  params: string[] = [],
): Promise<string[]> {
  const basic = `Basic ${btoa(String.fromCharCode(...new TextEncoder().encode(`${user}:${password}`)))}`;
  const { results } = await request<{ results: [{ rows: string[][] }] }>('/v1/sql', {
    authorization: password ? basic : undefined,
    body: JSON.stringify({ sql, params }),
  });
  return results[0].rows[0] ?? [];
}

/** Exchanges a password for a short-lived token. */
export async function signIn(user: string, password: string): Promise<void> {
  const [token, id] = await runWithPassword(user, password, "CREATE TOKEN 'console' WITH (expires = '8 hours')");
  restart(token, id);
}

export async function signInWithToken(pasted: string): Promise<void> {
  const token = pasted.trim().replace(/^Bearer\s+/i, '');
  if (!/^[!-~]+$/.test(token)) throw new Error('A token consists of ASCII characters and has no spaces.');
  await request('/v1/auth/me', { authorization: `Bearer ${token}` });
  restart(token);
}

/** Sets the first password of root, and signs in. */
export async function setUp(token: string, password: string): Promise<void> {
  await request('/v1/auth/setup', { authorization: '', body: JSON.stringify({ token, password }) });
  history.replaceState(null, '', location.pathname);
  await signIn('root', password);
}

/** Revokes the token if the console has created it. A pasted token may be in use elsewhere. */
export async function revokeToken(): Promise<void> {
  try {
    if (tokenID) await client.exec(`DROP TOKEN ${literal(tokenID)}`);
  } catch (error) {
    if (problemOf(error).code !== 'unauthorized') throw error;
  }
}

/** Removes the token and the SQL drafts from this tab. */
export function forget(): void {
  for (const key of Object.keys(sessionStorage)) if (key.startsWith('kalam.sql.')) sessionStorage.removeItem(key);
  history.replaceState(null, '', location.pathname);
  restart();
}
