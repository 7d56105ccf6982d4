import type { UseQueryResult } from '@tanstack/react-query';
import { useRows } from './poll';

export interface Role {
  name: string;
  can_login: boolean;
  superuser: boolean;
  member_of: string[] | null;
}

const sql = `SELECT * FROM (SELECT name, true AS can_login, admin AS superuser FROM system.users WHERE name NOT IN (SELECT name FROM system.roles)
    UNION ALL SELECT name, can_login, superuser FROM system.roles)
  LEFT JOIN (SELECT member AS name, list(role ORDER BY role) AS member_of FROM system.role_members GROUP BY member) USING (name) ORDER BY name`;

/** The users and roles that the current user may know. */
export const useRoles = (): UseQueryResult<Role[]> => useRows(sql, { every: 10_000 });

/** Names to suggest in a field that also accepts others. */
export function useRoleNames(which: 'users' | 'grantees'): string[] {
  const { data = [] } = useRoles();
  const names = (users: boolean): string[] =>
    data
      .filter((role) => role.can_login === users)
      .map(({ name }) => name)
      .slice(0, 500);
  return which === 'users' ? names(true) : [...new Set([...names(false), 'authenticated', 'public', ...names(true)])];
}
