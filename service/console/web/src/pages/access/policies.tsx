import { Plus, ShieldCheck, Trash2 } from 'lucide-react';
import { type ReactNode, useState } from 'react';
import { useRelations } from '../../api/catalog';
import { client } from '../../api/http';
import { query, usePoll } from '../../api/poll';
import { useRoleNames } from '../../api/roles';
import { may, useMe } from '../../api/session';
import { href } from '../../route';
import { fullName, identifier, type Name, qualified, splitName } from '../../text/sql';
import { Button, Check, IconButton, Input, Select } from '../../ui/controls';
import type { Fields } from '../../ui/form';
import { Card } from '../../ui/layout';
import { List } from '../../ui/list';
import { confirm, execute, FormDialog, open } from '../../ui/overlays';
import { Badge, Empty, Loaded } from '../../ui/status';

type Policy = Record<'table' | 'name' | 'kind' | 'command' | 'roles', string> &
  Record<'using' | 'check', string | null>;

function NewPolicy({ tables }: { tables: string[] }): ReactNode {
  const [command, setCommand] = useState('ALL');
  function create(form: Fields): Promise<void> {
    const [using, check] = [form.text('using').trim(), form.text('check').trim()];
    const clauses = [
      `CREATE POLICY ${identifier(form.text('name'))} ON ${qualified(splitName(form.text('table')))}`,
      form.text('restrictive') && 'AS RESTRICTIVE',
      `FOR ${command} TO ${identifier(form.text('role'))}`,
      using && `USING (${using}\n)`,
      check && `WITH CHECK (${check}\n)`,
    ];
    return execute(clauses.join(' '), 'Policy created');
  }
  const example = 'author = current_user_id()';
  return (
    <FormDialog title="New policy" action="Create" run={create}>
      <Input label="Name" name="name" required />
      <Select
        label="Table"
        name="table"
        options={tables}
        hint="After its first policy, users can access only the rows that a policy allows."
      />
      <div className="fields">
        <Select
          label="Command"
          options={['ALL', 'SELECT', 'INSERT', 'UPDATE', 'DELETE']}
          value={command}
          onChange={(event) => setCommand(event.target.value)}
        />
        <Input label="User or role" name="role" defaultValue="public" suggestions={useRoleNames('grantees')} required />
      </div>
      {command !== 'INSERT' && (
        <Input label="Condition for existing rows" name="using" placeholder={example} required />
      )}
      {command !== 'SELECT' && command !== 'DELETE' && (
        <Input
          label="Condition for new rows"
          name="check"
          placeholder={command === 'INSERT' ? example : 'The same'}
          required={command === 'INSERT'}
        />
      )}
      <Check label="Restrictive: rows must also pass another policy" name="restrictive" />
    </FormDialog>
  );
}

function drop({ name, table }: Policy): void {
  confirm({
    title: 'Drop the policy?',
    text: `${name} no longer applies to ${table}. Without any policy, users see none of its rows.`,
    action: 'Drop',
    run: () => execute(`DROP POLICY ${identifier(name)} ON ${qualified(splitName(table))}`, 'Policy dropped'),
  });
}

const protectedTables =
  'SELECT namespace AS schema, name FROM system.tables WHERE id IN (SELECT table_id FROM system.policies) ORDER BY ALL';

async function load(tables: Name[], signal: AbortSignal): Promise<Policy[]> {
  if (tables.length === 0) return [];
  const results = await client.exec(tables.map((table) => `SHOW POLICIES FROM ${qualified(table)}`).join(';'), {
    signal,
    idempotencyKey: '',
  });
  return tables.flatMap(
    (table, i) => results[i]?.rows.map((row) => ({ ...row, table: fullName(table) }) as Policy) ?? [],
  );
}

export function Policies(): ReactNode {
  const me = useMe();
  const owned = useRelations().data?.filter((relation) => relation.kind !== 'view' && may(me, 'OWNER', relation)) ?? [];
  const names = owned.map(fullName);
  const policies = usePoll(
    `policies of ${me.superuser || names}`,
    async (signal) => load(me.superuser ? await query<Name>(protectedTables, signal) : owned, signal),
    { every: 10_000 },
  );
  return (
    <Card
      title="Row policies"
      action={
        owned.length > 0 && (
          <Button icon={Plus} onClick={() => open(<NewPolicy tables={names} />)}>
            New policy
          </Button>
        )
      }
    >
      <Loaded from={policies}>
        {(rows) => (
          <List
            rows={rows}
            columns={{
              Name: (policy) => <strong>{policy.name}</strong>,
              Table: ({ table }) => <a href={href('tables', { name: table })}>{table}</a>,
              Command: ({ command, kind }) => (
                <>
                  <Badge>{command}</Badge>
                  {kind === 'restrictive' && <Badge>{kind}</Badge>}
                </>
              ),
              'Applies to': (policy) => policy.roles,
              Condition: ({ using, check }) => (
                <>
                  {using && <code>USING ({using})</code>}
                  {check && <code>WITH CHECK ({check})</code>}
                </>
              ),
            }}
            actions={(policy) => <IconButton icon={Trash2} label="Drop" onClick={() => drop(policy)} />}
            empty={
              <Empty icon={ShieldCheck} title={me.superuser ? 'No policies' : 'No policies on tables that you own'}>
                A policy determines which rows a user can read and write.
              </Empty>
            }
          />
        )}
      </Loaded>
    </Card>
  );
}
