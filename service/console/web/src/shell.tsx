import {
  Gauge,
  Inbox,
  ListChecks,
  LogOut,
  Menu,
  Moon,
  Radio,
  Rss,
  ShieldCheck,
  SquareFunction,
  SquareTerminal,
  Sun,
  Table2,
  Timer,
  Waves,
  Workflow,
} from 'lucide-react';
import { Component, type ComponentType, type ReactNode, useEffect, useRef, useState } from 'react';
import { token } from './api/http';
import { forget, revokeToken, useMe } from './api/session';
import { href, useRoute } from './route';
import { Button, IconButton } from './ui/controls';
import { confirm, Overlays } from './ui/overlays';
import { Empty, Failure, Loading } from './ui/status';
import { setTheme, useTheme } from './ui/theme';

const pages = [
  { path: '', title: 'Overview', icon: Gauge, load: () => import('./pages/overview') },
  { path: 'sql', title: 'SQL editor', icon: SquareTerminal, load: () => import('./pages/sql/sql') },
  { path: 'tables', title: 'Tables', icon: Table2, load: () => import('./pages/tables/tables') },
  { path: 'graph', title: 'Data flow', icon: Workflow, load: () => import('./pages/graph') },
  { path: 'topics', title: 'Topics', icon: Rss, load: () => import('./pages/topics/topics') },
  { path: 'queues', title: 'Queues', icon: Inbox, load: () => import('./pages/queues') },
  { path: 'live', title: 'Live queries', icon: Radio, load: () => import('./pages/live') },
  { path: 'lake', title: 'Lake', icon: Waves, load: () => import('./pages/lake') },
  { path: 'routines', title: 'Routines', icon: SquareFunction, load: () => import('./pages/routines') },
  { path: 'statements', title: 'Statements', icon: Timer, load: () => import('./pages/statements') },
  { path: 'jobs', title: 'Jobs', icon: ListChecks, load: () => import('./pages/jobs') },
  { path: 'access', title: 'Access', icon: ShieldCheck, load: () => import('./pages/access/access') },
];

/** Loads the code of a page, and contains its errors. */
class Loader extends Component<{ load: () => Promise<{ default: ComponentType }> }> {
  state: { Page?: ComponentType; error?: unknown } = {};

  static getDerivedStateFromError(error: unknown): { error: unknown } {
    return { error };
  }

  componentDidMount(): void {
    this.props.load().then(
      (module) => this.setState({ Page: module.default }),
      () => this.setState({ error: 'The server is unreachable or has been upgraded.' }),
    );
  }

  render(): ReactNode {
    const { Page, error } = this.state;
    if (!error) return Page ? <Page /> : <Loading />;
    return (
      <Empty title="This page cannot be shown" action={<Button onClick={() => location.reload()}>Reload</Button>}>
        <Failure error={error} />
      </Empty>
    );
  }
}

function signOut(): void {
  revokeToken().then(forget, () =>
    confirm({
      title: 'Sign out anyway?',
      text: 'The token of this session could not be revoked. It expires within 8 hours.',
      action: 'Sign out',
      run: forget,
    }),
  );
}

export function Shell({ offline }: { offline: boolean }): ReactNode {
  const route = useRoute();
  const page = pages.find(({ path }) => path === route.page);
  const me = useMe();
  const other = useTheme() === 'dark' ? 'light' : 'dark';
  const [menu, setMenu] = useState(false);
  const main = useRef<HTMLElement>(null);
  useEffect(() => {
    document.title = `${page?.title ?? 'Not found'} · Kalam`;
  }, [page]);
  // The other pages are loaded in advance, so that they open during an outage or after an upgrade.
  useEffect(() => {
    const timer = setTimeout(() => Promise.allSettled(pages.map(({ load }) => load())), 1500);
    return () => clearTimeout(timer);
  }, []);

  return (
    <div className="shell">
      <header className="sidebar" data-open={menu}>
        <Button className="skip" onClick={() => main.current?.focus()}>
          Skip to content
        </Button>
        <div className="brand">
          <span className="logo" /> Kalam
          <IconButton icon={Menu} label="Menu" aria-expanded={menu} onClick={() => setMenu(!menu)} />
        </div>
        <nav aria-label="Pages">
          {pages.map(({ path, title, icon: Icon }) => (
            <a
              key={path}
              className="item"
              href={href(path)}
              aria-current={path === route.page && 'page'}
              onClick={() => setMenu(false)}
            >
              <Icon /> {title}
            </a>
          ))}
        </nav>
        <div className="about">
          <a href="../openapi.json">HTTP API</a>
          <a href="licenses.txt">Licences</a>
        </div>
        <div className="account">
          <div className="grow">
            <strong className="clip">{me.user}</strong>
            <small className="clip">{location.host}</small>
          </div>
          <IconButton
            icon={other === 'dark' ? Moon : Sun}
            label={`Use the ${other} theme`}
            onClick={() => setTheme(other)}
          />
          {token && <IconButton icon={LogOut} label="Sign out" onClick={signOut} />}
        </div>
      </header>
      <main ref={main} tabIndex={-1}>
        {offline && (
          <div className="banner" role="alert">
            The server does not respond, so this page may be out of date. Reconnecting…
          </div>
        )}
        {page ? (
          <Loader key={page.path} load={page.load} />
        ) : (
          <Empty title="This page does not exist" action={<a href={href('')}>Go to the overview</a>} />
        )}
        <Overlays />
      </main>
    </div>
  );
}
