import { Plus, ShieldCheck } from 'lucide-react';
import { type ReactNode, useState } from 'react';
import { useRelations, useSchemas } from '../../api/catalog';
import { client } from '../../api/http';
import { query, usePoll } from '../../api/poll';
import { useRoleNames } from '../../api/roles';
import { may, useMe } from '../../api/session';
import { fullName, identifier, qualified, splitName } from '../../text/sql';
import { Button, Checks, Input, type Option, Select } from '../../ui/controls';
import type { Fields } from '../../ui/form';
import { Card } from '../../ui/layout';
import { List } from '../../ui/list';
import { confirm, execute, FormDialog, open } from '../../ui/overlays';
import { Badge, Empty, Loaded } from '../../ui/status';

type Grant = Record<'role' | 'kind' | 'object' | 'privileges' | 'granted_by', string>;

export const privileges = [
  'SELECT',
  'INSERT',
  'UPDATE',
  'DELETE',
  'SUBSCRIBE',
  'CONSUME',
  'PRODUCE',
  'FLUSH',
  'HISTORY',
  'CREATE',
];

/** The ON clause for a schema or a full name. */
const on = (object: string): string =>
  `ON ${object.includes('.') ? qualified(splitName(object)) : `SCHEMA ${identifier(object)}`}`;

function NewGrant({ objects }: { objects: string[] }): ReactNode {
  const [object, setObject] = useState(objects[0] ?? '');
  function grant(form: Fields): Promise<void> {
    if (!form.has('privileges')) throw new Error('Select at least one privilege.');
    return execute(
      `GRANT ${form.list('privileges').join(', ')} ${on(object)} TO ${identifier(form.text('role'))}`,
      'Privileges granted',
    );
  }
  return (
    <FormDialog title="New grant" action="Grant" run={grant}>
      <Input label="User or role" name="role" suggestions={useRoleNames('grantees')} required />
      <Select
        label="Object"
        options={objects.map((name): Option => [name, name.includes('.') ? name : `Everything in ${name}`])}
        value={object}
        onChange={(event) => setObject(event.target.value)}
      />
      <Checks
        label="Privileges"
        name="privileges"
        options={privileges.filter((name) => name !== 'CREATE' || !object.includes('.'))}
        checked={['SELECT']}
      />
    </FormDialog>
  );
}

/** Returns the object of a grant, which for a column is its table. */
const objectOf = ({ kind, object }: Grant): string =>
  kind === 'column' ? object.slice(0, object.lastIndexOf('.')) : object;

function revoke(grant: Grant): void {
  const column = grant.object.slice(objectOf(grant).length + 1);
  const list = grant.privileges.split(', ').map((name) => (column ? `${name} (${identifier(column)})` : name));
  confirm({
    title: 'Revoke the grant?',
    text: `${grant.role} loses ${grant.privileges} on ${grant.object}.`,
    action: 'Revoke',
    run: () =>
      execute(`REVOKE ${list.join(', ')} ${on(objectOf(grant))} FROM ${identifier(grant.role)}`, 'Privileges revoked'),
  });
}

async function load(everyone: boolean, signal: AbortSignal): Promise<Grant[]> {
  const roles = everyone
    ? await query<{ role: string }>('SELECT DISTINCT role FROM system.grants ORDER BY role', signal)
    : [];
  const script = roles.map(({ role }) => `SHOW GRANTS FOR ${identifier(role)}`).join(';') || 'SHOW GRANTS';
  return (await client.exec(script, { signal, idempotencyKey: '' })).flatMap(({ rows }) => rows as Grant[]);
}

export function Grants(): ReactNode {
  const me = useMe();
  const owns = (object: string): boolean =>
    may(me, 'OWNER', object.includes('.') ? splitName(object) : { schema: object });
  const [relations, schemas] = [useRelations().data, useSchemas()];
  const objects = relations ? [...relations.map(fullName), ...schemas].filter(owns) : [];
  const grants = usePoll('grants', (signal) => load(may(me, 'MONITOR'), signal), { every: 10_000 });
  return (
    <Card
      title="Grants"
      action={
        objects.length > 0 && (
          <Button icon={Plus} onClick={() => open(<NewGrant objects={objects} />)}>
            New grant
          </Button>
        )
      }
    >
      <Loaded from={grants}>
        {(rows) => (
          <List
            rows={rows}
            columns={{
              'User or role': (grant) => <strong>{grant.role}</strong>,
              Object: (grant) => (
                <>
                  {grant.object} <small>{grant.kind}</small>
                </>
              ),
              Privileges: (grant) => (
                <p>
                  {grant.privileges.split(', ').map((name) => (
                    <Badge key={name}>{name}</Badge>
                  ))}
                </p>
              ),
              'Granted by': (grant) => grant.granted_by,
            }}
            actions={(grant) =>
              grant.kind !== 'default' &&
              owns(objectOf(grant)) &&
              !grant.privileges.includes('OWNER') && <Button onClick={() => revoke(grant)}>Revoke</Button>
            }
            empty={
              <Empty icon={ShieldCheck} title="No grants">
                Only owners and administrators can use an object until they grant privileges on it.
              </Empty>
            }
          />
        )}
      </Loaded>
    </Card>
  );
}
