import { Plus, Trash2 } from 'lucide-react';
import type { ReactNode } from 'react';
import { client, token } from '../../api/http';
import { type Role, useRoles } from '../../api/roles';
import { runWithPassword, signIn, useMe } from '../../api/session';
import { identifier } from '../../text/sql';
import { Button, Check, Checks, IconButton, Input } from '../../ui/controls';
import type { Fields } from '../../ui/form';
import { Card } from '../../ui/layout';
import { List } from '../../ui/list';
import { confirm, execute, FormDialog, open, toast } from '../../ui/overlays';
import { Badge, Loaded } from '../../ui/status';

function Create({ noun, groups }: { noun: 'user' | 'role'; groups: string[] }): ReactNode {
  async function create(form: Fields): Promise<void> {
    const roles = form.list('roles').map(identifier).join(', ');
    const password = form.text('password');
    const options = [password && 'PASSWORD $1', form.text('admin') && 'SUPERUSER', roles && `IN ROLE ${roles}`];
    await client.exec(`CREATE ${noun} ${identifier(form.text('name').trim())} ${options.join(' ')}`, {
      params: password ? [password] : [],
    });
    toast(`Created the ${noun}`);
  }
  return (
    <FormDialog title={`New ${noun}`} action="Create" run={create}>
      <Input label="Name" name="name" required />
      {noun === 'user' && (
        <>
          <Input
            label="Password"
            name="password"
            type="password"
            autoComplete="new-password"
            hint="A user without a password needs a token."
          />
          <Check label="Administrator" name="admin" />
        </>
      )}
      <Checks label="Member of" name="roles" options={groups} />
    </FormDialog>
  );
}

function Password({ user }: { user: string }): ReactNode {
  const me = useMe();
  async function change(form: Fields): Promise<void> {
    const password = form.text('password');
    if (password !== form.text('repeated')) throw new Error('The passwords differ.');
    await runWithPassword(me.user, form.text('current'), `ALTER USER ${identifier(user)} PASSWORD $1`, [password]);
    if (user === 'root' && !token) await signIn(user, password);
    toast('Password changed');
  }
  return (
    <FormDialog title={`Password of ${user}`} action="Set password" run={change}>
      {user === 'root' && !token && <p className="notice">After this change, every client must authenticate.</p>}
      {!me.superuser && (
        <Input label="Your current password" name="current" type="password" autoComplete="current-password" required />
      )}
      <Input label="New password" name="password" type="password" autoComplete="new-password" required />
      <Input label="Repeat the password" name="repeated" type="password" autoComplete="new-password" required />
    </FormDialog>
  );
}

function Memberships({ role, groups }: { role: Role; groups: string[] }): ReactNode {
  const before = role.member_of ?? [];
  async function change(form: Fields): Promise<void> {
    const [after, member] = [form.list('roles'), identifier(role.name)];
    const changes = [
      ...before.filter((name) => !after.includes(name)).map((name) => `REVOKE ${identifier(name)} FROM ${member}`),
      ...after.filter((name) => !before.includes(name)).map((name) => `GRANT ${identifier(name)} TO ${member}`),
    ];
    if (changes.length > 0) await execute(changes.join(';'), 'Roles changed');
  }
  return (
    <FormDialog title={`Roles of ${role.name}`} action="Save" run={change}>
      <Checks
        label="Member of"
        name="roles"
        checked={before}
        options={[...new Set([...groups, ...before])].filter((name) => name !== role.name)}
      />
    </FormDialog>
  );
}

function Section({ noun, all }: { noun: 'user' | 'role'; all: Role[] }): ReactNode {
  const me = useMe();
  const groups = [
    ...new Set([...all.filter((role) => !role.can_login).map(({ name }) => name), 'monitor', 'impersonator']),
  ];
  const drop = ({ name }: Role): void =>
    confirm({
      title: `Drop the ${noun}?`,
      text: `${name} loses all access. This cannot be undone.`,
      action: 'Drop',
      run: () => execute(`DROP ${noun} ${identifier(name)}`, `Dropped ${name}`),
    });
  return (
    <Card
      title={noun === 'user' ? 'Users' : 'Roles'}
      action={
        me.superuser && (
          <Button icon={Plus} onClick={() => open(<Create noun={noun} groups={groups} />)}>
            New {noun}
          </Button>
        )
      }
    >
      <List
        rows={all.filter((role) => role.can_login === (noun === 'user'))}
        empty={<p className="padded muted">No {noun}s to show.</p>}
        columns={{
          Name: (role) => (
            <>
              <strong>{role.name}</strong> {role.superuser && <span className="badge good">administrator</span>}
            </>
          ),
          'Member of': (role) => role.member_of?.map((name) => <Badge key={name}>{name}</Badge>) ?? '–',
        }}
        actions={(role) => (
          <>
            {role.can_login && (me.superuser || role.name === me.user) && (
              <Button onClick={() => open(<Password user={role.name} />)}>Set password</Button>
            )}
            {me.superuser && (
              <>
                <Button
                  disabled={role.name === 'root'}
                  onClick={() => open(<Memberships role={role} groups={groups} />)}
                >
                  Roles
                </Button>
                <IconButton
                  icon={Trash2}
                  label="Drop"
                  disabled={role.name === 'root' || role.name === me.user}
                  onClick={() => drop(role)}
                />
              </>
            )}
          </>
        )}
      />
    </Card>
  );
}

export function Users(): ReactNode {
  return (
    <>
      {!token && <p className="notice">Until root has a password, a client without credentials acts as root.</p>}
      <Loaded from={useRoles()}>
        {(all) => (
          <>
            <Section noun="user" all={all} />
            <Section noun="role" all={all} />
          </>
        )}
      </Loaded>
    </>
  );
}
