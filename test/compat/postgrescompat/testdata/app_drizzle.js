import { match } from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { arrayContains, count, desc, eq, TransactionRollbackError } from 'drizzle-orm';
import { drizzle } from 'drizzle-orm/node-postgres';
import { migrate } from 'drizzle-orm/node-postgres/migrator';
import * as schema from './schema.js';
import { equal, rejects, step, url } from './steps.js';

const { users, posts } = schema;
const db = drizzle(url, { schema });
const kit = (...args) => execFileSync('node_modules/.bin/drizzle-kit', [...args, '--dialect=postgresql', '--schema=schema.js'], { encoding: 'utf8' });

await step('migrations', async () => {
  kit('generate');
  for (let i = 0; i < 2; i++) await migrate(db, { migrationsFolder: 'drizzle' });
  equal(await db.$count(users), 0);
});

await step('writes and joins', async () => {
  await db.insert(users).values([{ name: 'ann', settings: { dark: true } }, { name: 'bob' }]);
  const [ann] = await db.insert(users).values({ name: 'ann' }).onConflictDoUpdate({ target: users.name, set: { role: 'editor' } }).returning();
  equal([ann.id, ann.role, ann.settings, ann.token.length], [1, 'editor', { dark: true }, 36]);
  await db.insert(posts).values([{ author: 1, title: 'a', tags: ['x', 'y'] }, { author: 1, title: 'b' }]);
  const counts = db.select({ name: users.name, n: count(posts.id) }).from(users).leftJoin(posts, eq(posts.author, users.id));
  equal(await counts.groupBy(users.id).orderBy(users.role), [{ name: 'bob', n: 0 }, { name: 'ann', n: 2 }]);
  equal(await db.$count(posts, arrayContains(posts.tags, ['y'])), 1);
});

await step('relational queries', async () => {
  const all = await db.select().from(posts).orderBy(desc(posts.id));
  const nested = await db.query.users.findMany({ columns: { name: true }, orderBy: users.id, with: { posts: { orderBy: desc(posts.id), limit: 5 } } });
  equal(nested, [{ name: 'ann', posts: all }, { name: 'bob', posts: [] }]);
  equal((await db.query.posts.findFirst({ with: { user: true } })).user.settings, { dark: true });
});

await step('nested transactions', async () => {
  await db.transaction(async (tx) => {
    await tx.delete(users).where(eq(users.name, 'ann'));
    await rejects(tx.transaction(async (inner) => {
      await inner.delete(users);
      inner.rollback();
    }), TransactionRollbackError);
  });
  equal([await db.$count(users), await db.$count(posts)], [1, 0]);
});

await step('`drizzle-kit push` finds no difference', async () => match(kit('push', '--verbose', `--url=${url}`), /No changes detected/));
await db.$client.end();
