import pg from 'pg';
import { equal, rejects, step, url } from './steps.js';

const pool = new pg.Pool({ connectionString: url, max: 3 });
await pool.query('CREATE TABLE posts (id serial PRIMARY KEY, likes bigint NOT NULL, tags text[], meta jsonb, sent timestamptz, image bytea)');

await step('types', async () => {
  const post = { likes: '0', tags: ['a"b', null], meta: { a: [1] }, sent: new Date(1700000000123), image: Buffer.from([0, 255]) };
  const { rows } = await pool.query('INSERT INTO posts VALUES (DEFAULT, $1, $2, $3, $4, $5) RETURNING *', Object.values(post));
  equal(rows, [{ id: 1, ...post }]);
  equal((await pool.query('SELECT * FROM posts')).rows, rows);
});

await step('named statements in a pool', async () => {
  const like = { name: 'like', text: 'UPDATE posts SET likes = likes + $1 WHERE id = $2', values: [2, 1] };
  await Promise.all(Array.from({ length: 10 }, () => pool.query(like)));
  equal((await pool.query('SELECT count(*), sum(likes), 7 / 2 FROM posts')).rows, [{ count: '1', sum: '20', '?column?': 3 }]);
});

await step('multiple statements', async () => {
  const results = await pool.query('INSERT INTO posts (likes) VALUES (1), (2); DELETE FROM posts WHERE likes = 1');
  equal(results.map((r) => `${r.command} ${r.rowCount}`), ['INSERT 2', 'DELETE 1']);
});

const client = await pool.connect();
await step('failed transactions', async () => {
  await client.query('BEGIN');
  await client.query('DELETE FROM posts');
  await rejects(client.query('INSERT INTO posts (likes) VALUES ($1)', [null]), { code: '23502', column: 'likes' });
  await rejects(client.query('SELECT 1'), { code: '25P02' });
  equal((await client.query('COMMIT')).command, 'ROLLBACK');
  equal((await client.query('SELECT id FROM posts')).rowCount, 2);
});
client.release();
await pool.end();
