-- Live queries, in the format of statements.sql.

-- key: comment
SELECT * FROM comments WHERE id = $1;

-- index: post
SELECT * FROM comments WHERE post_id = $1;

-- count: post
SELECT count(*) FROM comments WHERE post_id = $1;

-- newest: user
SELECT * FROM comments WHERE author_id = $1 ORDER BY created_at DESC LIMIT 20;
