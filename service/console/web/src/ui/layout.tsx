import { Eye, History, Inbox, Layers, type LucideIcon, Rss, Table2, UserRound, Waves } from 'lucide-react';
import { Fragment, type ReactNode, useState } from 'react';
import type { Kind, Relation } from '../api/catalog';
import { go, href } from '../route';
import { count } from '../text/format';
import { fullName } from '../text/sql';
import { Input, Select } from './controls';

export const icons: Record<Kind, LucideIcon> = {
  table: Table2,
  'user table': UserRound,
  stream: Waves,
  'event table': History,
  topic: Rss,
  view: Eye,
  'materialized view': Layers,
  queue: Inbox,
};

/** The address of the page that shows a relation. */
export function hrefOf(relation: Relation): string {
  const { kind } = relation;
  return href(kind === 'topic' || kind === 'queue' ? `${kind}s` : 'tables', { name: fullName(relation) });
}

export function Header({
  title,
  note,
  children,
}: {
  title: string;
  note?: ReactNode;
  children?: ReactNode;
}): ReactNode {
  return (
    <div className="header">
      <h1 className="clip">{title}</h1>
      <div className="grow muted">{note}</div>
      {children}
    </div>
  );
}

export function Tabs({
  tabs,
  current,
  link,
}: {
  tabs: Record<string, string>;
  current: string;
  link: (tab: string) => string;
}): ReactNode {
  return (
    <nav className="tabs" aria-label="Sections">
      {Object.entries(tabs).map(([tab, title]) => (
        <a key={tab} href={link(tab)} aria-current={tab === current && 'page'}>
          {title}
        </a>
      ))}
    </nav>
  );
}

/** An area that can be scrolled with the keyboard. */
export function Scroll({ className = 'content', children }: { className?: string; children: ReactNode }): ReactNode {
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: Safari scrolls only areas that can have the focus
    <div className={`scroll ${className}`} tabIndex={0}>
      {children}
    </div>
  );
}

export function Card({
  title,
  action,
  children,
}: {
  title: string;
  action?: ReactNode;
  children: ReactNode;
}): ReactNode {
  return (
    <section className="card" aria-label={title}>
      <div className="heading">
        <h2 className="grow">{title}</h2>
        {action}
      </div>
      {children}
    </section>
  );
}

const maxItems = 500;

/** Selects one of many relations: a searchable list, or a menu on a narrow screen. */
export function Picker({
  page,
  relations,
  current,
  children,
}: {
  page: string;
  relations: Relation[];
  current?: Relation;
  children?: ReactNode;
}): ReactNode {
  const [search, setSearch] = useState('');
  const found = relations.filter((relation) => fullName(relation).toLowerCase().includes(search.toLowerCase()));
  return (
    <div className="picker">
      <div className="narrow">
        <Select
          bare
          label={`Choose from the ${page}`}
          options={relations.map(fullName)}
          value={current ? fullName(current) : ''}
          onChange={(event) => go(page, { name: event.target.value })}
        />
      </div>
      {children}
      <nav aria-label={`List of ${page}`}>
        <Input
          bare
          label={`Search ${page}`}
          placeholder="Search"
          type="search"
          value={search}
          onChange={(event) => setSearch(event.target.value)}
        />
        {found.slice(0, maxItems).map((relation, i) => {
          const Icon = icons[relation.kind];
          return (
            <Fragment key={fullName(relation)}>
              {relation.schema !== found[i - 1]?.schema && <small className="group clip">{relation.schema}</small>}
              <a
                className="item"
                href={href(page, { name: fullName(relation) })}
                aria-current={relation === current}
                title={`${relation.name} (${relation.kind})`}
              >
                <Icon />
                <span className="clip">{relation.name}</span>
              </a>
            </Fragment>
          );
        })}
        {found.length > maxItems && (
          <small className="group">Search to find {count(found.length - maxItems)} more</small>
        )}
      </nav>
    </div>
  );
}
