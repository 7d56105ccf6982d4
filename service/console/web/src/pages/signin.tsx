import { type ReactNode, useState } from 'react';
import { setUp, signIn, signInWithToken } from '../api/session';
import { Input, Segments } from '../ui/controls';
import { Form } from '../ui/form';

export function Gate({ title, children }: { title: string; children: ReactNode }): ReactNode {
  return (
    <main className="gate">
      <div className="card stack">
        <span className="logo" />
        <h1>{title}</h1>
        {children}
      </div>
    </main>
  );
}

export function SignIn({ expired }: { expired: boolean }): ReactNode {
  const [method, setMethod] = useState('Password');
  return (
    <Gate title="Sign in to Kalam">
      {expired && <p className="notice">Your session has ended.</p>}
      <Segments label="Sign-in method" options={['Password', 'Token']} value={method} onChange={setMethod} />
      {method === 'Password' ? (
        <Form key={method} action="Sign in" run={(form) => signIn(form.text('user'), form.text('password'))}>
          <Input label="User" name="user" autoComplete="username" required autoFocus />
          <Input label="Password" name="password" type="password" autoComplete="current-password" required />
        </Form>
      ) : (
        <Form key={method} action="Sign in" run={(form) => signInWithToken(form.text('token'))}>
          <Input
            label="Token"
            name="token"
            type="password"
            hint="An API token, or a JWT of your identity provider"
            required
          />
        </Form>
      )}
    </Gate>
  );
}

export function SetUp({ token }: { token: string }): ReactNode {
  return (
    <Gate title="Welcome to Kalam">
      <p className="muted">
        Choose a password for the administrator <code>root</code>.
      </p>
      <Form
        action="Set password"
        run={(form) => {
          if (form.text('password') !== form.text('repeated')) throw new Error('The passwords differ.');
          return setUp(token, form.text('password'));
        }}
      >
        <Input label="Password" name="password" type="password" autoComplete="new-password" required autoFocus />
        <Input label="Repeat the password" name="repeated" type="password" autoComplete="new-password" required />
      </Form>
      <a href="#/">Sign in instead</a>
    </Gate>
  );
}
