-- The format is that of forum/statements.sql. A comment stands for a job, and a post for a queue.

-- claim-with: post
-- any order
WITH c AS (SELECT id FROM jobs WHERE queue = $1 ORDER BY id LIMIT 5 FOR UPDATE SKIP LOCKED)
UPDATE jobs j SET attempt = attempt + 1,
  workers = array_append(workers[array_length(workers, 1) - 3:], 'worker')
FROM c WHERE j.id = c.id RETURNING j.id;

-- claim-subquery: post
UPDATE jobs SET attempt = attempt + 1
WHERE id = (SELECT id FROM jobs WHERE queue = $1 ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED)
RETURNING id;

-- release-children: comment
WITH done AS (UPDATE jobs SET attempt = 0 WHERE id = $1 RETURNING children AS ids),
  released AS (UPDATE jobs SET attempt = 1 WHERE id IN (SELECT unnest(ids) FROM done) RETURNING id)
SELECT id FROM released ORDER BY id;

-- record-result: comment word
INSERT INTO results SELECT id, $2 FROM jobs WHERE id = $1 FOR NO KEY UPDATE
ON CONFLICT (job) DO UPDATE SET output = excluded.output RETURNING job, output;
