import { Plus, Rss } from 'lucide-react';
import type { ReactNode } from 'react';
import { useRelations } from '../../api/catalog';
import { may, useMe } from '../../api/session';
import { go, href, useRoute } from '../../route';
import { fullName, identifier } from '../../text/sql';
import { Button, Input } from '../../ui/controls';
import type { Fields } from '../../ui/form';
import { Header, Picker, Tabs } from '../../ui/layout';
import { execute, FormDialog, open } from '../../ui/overlays';
import { Empty, Loaded } from '../../ui/status';
import { Groups } from './groups';
import { Messages } from './messages';
import { Schemas } from './schemas';

function NewTopic(): ReactNode {
  async function create(form: Fields): Promise<void> {
    await execute(
      `CREATE TOPIC ${identifier(form.text('name'))} WITH (partitions = ${Number(form.text('partitions'))})`,
      'Topic created',
    );
    go('topics', { name: `kafka.${form.text('name')}` });
  }
  return (
    <FormDialog title="New topic" action="Create" run={create}>
      <Input label="Name" name="name" required />
      <Input label="Partitions" name="partitions" type="number" min={1} defaultValue={1} required />
    </FormDialog>
  );
}

function Browser({ name }: { name?: string }): ReactNode {
  return (
    <Loaded from={useRelations()}>
      {(relations) => {
        const topics = relations.filter(({ kind }) => kind === 'topic');
        const topic = name ? topics.find((relation) => fullName(relation) === name) : topics[0];
        if (topics.length === 0)
          return (
            <Empty icon={Rss} title="No topics">
              A topic appears when a Kafka client produces to it. Kafka clients can also consume every table.
            </Empty>
          );
        return (
          <div className="split">
            <Picker page="topics" relations={topics} current={topic} />
            {topic ? <Messages key={topic.name} topic={topic} /> : <Empty title={`${name} was not found`} />}
          </div>
        );
      }}
    </Loaded>
  );
}

export default function Topics(): ReactNode {
  const { name, tab = '' } = useRoute().params;
  const mayCreate = may(useMe(), 'CREATE', { schema: 'kafka' });
  return (
    <>
      <Header title="Topics">
        {mayCreate && (
          <Button icon={Plus} onClick={() => open(<NewTopic />)}>
            New topic
          </Button>
        )}
      </Header>
      <Tabs
        tabs={{ '': 'Messages', groups: 'Consumer groups', schemas: 'Schemas' }}
        current={tab}
        link={(tab) => href('topics', { name, tab })}
      />
      {tab === 'groups' ? <Groups /> : tab === 'schemas' ? <Schemas /> : <Browser name={name} />}
    </>
  );
}
