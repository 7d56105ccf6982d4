import { KeyRound, Plus } from 'lucide-react';
import type { ReactNode } from 'react';
import { useSchemas } from '../../api/catalog';

import { useRows } from '../../api/poll';
import { useRoleNames } from '../../api/roles';
import { may, runWithPassword, tokenID, useMe } from '../../api/session';
import { time } from '../../text/format';
import { identifier, literal } from '../../text/sql';
import { Code } from '../../ui/code';
import { Button, Checks, Input, Select } from '../../ui/controls';
import type { Fields } from '../../ui/form';
import { Card } from '../../ui/layout';
import { List } from '../../ui/list';
import { confirm, Dialog, execute, FormDialog, open } from '../../ui/overlays';
import { Badge, Empty, Loaded } from '../../ui/status';
import { privileges } from './grants';

type Token = Record<'id' | 'owner' | 'comment' | 'created', string> & {
  expires: string | null;
  scope: { schemas?: string[]; access?: number };
};

/** Decodes the stored bit set of a scope, in which SELECT is 4 and the other privileges follow in order. */
const privilegesOf = (bits = 0): string => privileges.filter((_, i) => bits & (4 << i)).join(', ') || 'All privileges';

async function create(user: string, form: Fields): Promise<void> {
  const options = ['expires', 'schemas', 'privileges']
    .filter((name) => form.text(name))
    .map((name) => `${name} = ${literal(form.list(name).join(','))}`)
    .join(', ');
  const [token = ''] = await runWithPassword(
    user,
    form.text('current'),
    `CREATE TOKEN ${literal(form.text('name'))} FOR ${identifier(form.text('user'))} ${options && `WITH (${options})`}`,
  );
  open(
    <Dialog title="Your new token">
      <div className="stack padded">
        <p>Copy the token now. It cannot be shown again.</p>
        <Code label="the token">{token}</Code>
      </div>
    </Dialog>,
  );
}

function NewToken(): ReactNode {
  const me = useMe();
  return (
    <FormDialog title="New token" action="Create" run={(form) => create(me.user, form)}>
      <Input label="Name" name="name" required />
      <div className="fields">
        <Input
          label="User"
          name="user"
          defaultValue={me.user}
          readOnly={!may(me, 'IMPERSONATE')}
          suggestions={useRoleNames('users')}
          required
        />
        <Select
          label="Expires after"
          name="expires"
          defaultValue="30 days"
          options={['1 hour', '1 day', '30 days', '365 days', ['', 'Never']]}
        />
      </div>
      <Checks label="Only these schemas (default: all)" name="schemas" options={useSchemas()} />
      <Checks label="Only these privileges (default: all)" name="privileges" options={privileges} />
      {!me.superuser && (
        <Input label="Your current password" name="current" type="password" autoComplete="current-password" required />
      )}
    </FormDialog>
  );
}

function revoke({ id, comment, owner }: Token): void {
  confirm({
    title: 'Revoke the token?',
    text: `Clients that use the token "${comment}" of ${owner} lose their access immediately.`,
    action: 'Revoke',
    run: () => execute(`DROP TOKEN ${literal(id)}`, 'Token revoked'),
  });
}

export function Tokens(): ReactNode {
  return (
    <Card
      title="API tokens"
      action={
        <Button icon={Plus} onClick={() => open(<NewToken />)}>
          New token
        </Button>
      }
    >
      <Loaded
        from={useRows<Token>("SELECT * FROM system.tokens ORDER BY id LIKE 'session-%', created DESC, id", {
          every: 10_000,
        })}
      >
        {(rows) => (
          <List
            rows={rows}
            columns={{
              Name: (token) => (
                <>
                  <strong>{token.comment}</strong> {token.id === tokenID && <Badge>this session</Badge>}
                </>
              ),
              User: (token) => token.owner,
              ID: (token) => <code>{token.id}</code>,
              Scope: ({ scope }) => (
                <p>{[privilegesOf(scope.access), scope.schemas?.join(', ')].filter(Boolean).join(' in ')}</p>
              ),
              'Created (UTC)': (token) => time(token.created),
              'Expires (UTC)': (token) => time(token.expires) || 'Never',
            }}
            actions={(token) => <Button onClick={() => revoke(token)}>Revoke</Button>}
            empty={
              <Empty icon={KeyRound} title="No tokens">
                A token lets a program act as a user without knowing a password.
              </Empty>
            }
          />
        )}
      </Loaded>
    </Card>
  );
}
