import type { ReactNode } from 'react';
import { useMe } from '../../api/session';
import { href, useRoute } from '../../route';
import { Header, Scroll, Tabs } from '../../ui/layout';
import { Grants } from './grants';
import { Policies } from './policies';
import { Tokens } from './tokens';
import { Users } from './users';

export default function Access(): ReactNode {
  const { tab = '' } = useRoute().params;
  const me = useMe();
  return (
    <>
      <Header title="Access" note={!me.superuser && 'Your account, and the objects that you own'} />
      <Tabs
        tabs={{ '': 'Users', grants: 'Grants', policies: 'Policies', tokens: 'Tokens' }}
        current={tab}
        link={(tab) => href('access', { tab })}
      />
      <Scroll>
        {tab === 'grants' ? <Grants /> : tab === 'policies' ? <Policies /> : tab === 'tokens' ? <Tokens /> : <Users />}
      </Scroll>
    </>
  );
}
