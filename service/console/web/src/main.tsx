import { QueryClientProvider, useQuery } from '@tanstack/react-query';
import { type ReactNode, useEffect } from 'react';
import { createRoot } from 'react-dom/client';
import { isTemporary, problemOf, request, token } from './api/http';
import { cache, refresh } from './api/poll';
import { type Me, MeContext } from './api/session';
import { Gate, SetUp, SignIn } from './pages/signin';
import { useRoute } from './route';
import { Shell } from './shell';
import { Failure } from './ui/status';

/** Returns the current user, or null if the server requires a sign-in. */
async function identify(): Promise<Me | null> {
  try {
    const me = await request<Me>('/v1/auth/me', { signal: AbortSignal.timeout(10_000) });
    return me.user === 'anonymous' || !me.user ? null : me;
  } catch (error) {
    // A visitor gets `forbidden` if the role `anonymous` exists but has no privileges.
    const { code } = problemOf(error);
    if (code === 'unauthorized' || (code === 'forbidden' && !token)) return null;
    throw error;
  }
}

function App(): ReactNode {
  const { setup } = useRoute().params;
  // This request also detects outages and the end of the session.
  const { data: me, error } = useQuery({
    queryKey: ['me'],
    queryFn: identify,
    enabled: ({ state }) => !setup && state.data !== null,
    refetchInterval: 2000,
    structuralSharing: true,
  });
  const offline = error !== null;
  useEffect(() => (offline ? () => void refresh() : undefined), [offline]);

  if (setup) return <SetUp token={setup} />;
  if (me === null) return <SignIn expired={token !== undefined} />;
  if (!me)
    return (
      error && (
        <Gate title={isTemporary(error) ? 'Waiting for the server' : 'Cannot connect'}>
          <Failure error={error} />
        </Gate>
      )
    );
  return (
    <MeContext value={me}>
      <Shell offline={offline} />
    </MeContext>
  );
}

const root = document.getElementById('root');
if (root)
  createRoot(root).render(
    <QueryClientProvider client={cache}>
      <App />
    </QueryClientProvider>,
  );
