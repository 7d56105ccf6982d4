-- The first line of a statement has its name and its parameters. A number stands for itself, and a
-- word for a random value (see forumValue). Results are compared in order unless the statement has
-- the comment "any order".

-- select-1:
SELECT 1;

-- django-key: comment
SELECT "comments"."id", "comments"."post_id", "comments"."author_id", "comments"."body",
  "comments"."created_at"
FROM "comments" WHERE "comments"."id" = $1 LIMIT 21;

-- django-newest: user
SELECT "comments"."id", "comments"."post_id", "comments"."author_id", "comments"."body",
  "comments"."created_at"
FROM "comments" WHERE "comments"."author_id" = $1 ORDER BY "comments"."created_at" DESC LIMIT 20;

-- django-key-join: comment
SELECT "comments"."id", "comments"."post_id", "comments"."author_id", "comments"."body",
  "comments"."created_at", "users"."id", "users"."name", "users"."email", "users"."karma"
FROM "comments" INNER JOIN "users" ON ("comments"."author_id" = "users"."id")
WHERE "comments"."id" = $1 LIMIT 21;

-- django-page-two-joins: forum
SELECT "posts"."id", "posts"."forum_id", "posts"."author_id", "posts"."title", "posts"."score",
  "posts"."comment_count", "posts"."created_at", "forums"."id", "forums"."slug", "forums"."title",
  "users"."id", "users"."name", "users"."email", "users"."karma"
FROM "posts" INNER JOIN "forums" ON ("posts"."forum_id" = "forums"."id")
  INNER JOIN "users" ON ("posts"."author_id" = "users"."id")
WHERE "posts"."forum_id" = $1 ORDER BY "posts"."created_at" DESC LIMIT 20 OFFSET 20;

-- django-count: user
SELECT COUNT(*) AS "__count" FROM "comments" WHERE "comments"."author_id" = $1;

-- django-group-by: user
SELECT "posts"."id", "posts"."forum_id", "posts"."author_id", "posts"."title", "posts"."score",
  "posts"."comment_count", "posts"."created_at", COUNT("comments"."id") AS "n"
FROM "posts" LEFT OUTER JOIN "comments" ON ("posts"."id" = "comments"."post_id")
WHERE "posts"."author_id" = $1 GROUP BY "posts"."id" ORDER BY "posts"."created_at" DESC LIMIT 10;

-- django-exists: 500 user
SELECT "posts"."id", "posts"."forum_id", "posts"."author_id", "posts"."title", "posts"."score",
  "posts"."comment_count", "posts"."created_at"
FROM "posts"
WHERE (EXISTS(SELECT 1 AS "a" FROM "comments" U0 INNER JOIN "users" U1 ON (U0."author_id" = U1."id")
    WHERE (U1."karma" > $1 AND U0."post_id" = ("posts"."id")) LIMIT 1)
  AND "posts"."author_id" = $2)
ORDER BY "posts"."created_at" DESC LIMIT 10;

-- django-distinct: post
SELECT DISTINCT "users"."id", "users"."name", "users"."email", "users"."karma"
FROM "users" INNER JOIN "comments" ON ("users"."id" = "comments"."author_id")
WHERE "comments"."post_id" = $1 ORDER BY "users"."name" ASC;

-- django-small-table: slug
SELECT "forums"."id", "forums"."slug", "forums"."title"
FROM "forums" WHERE "forums"."slug" = $1 LIMIT 21;

-- drizzle-nested-json: 10 1 post 1
select "posts"."id", "posts"."title", "posts_comments"."data" as "comments"
from "posts" "posts" left join lateral (
  select coalesce(json_agg(
    json_build_array("posts_comments"."id", "posts_comments"."body", "posts_comments_author"."data")
    order by "posts_comments"."created_at" desc), '[]'::json) as "data"
  from (select * from "comments" "posts_comments" where "posts_comments"."post_id" = "posts"."id"
    order by "posts_comments"."created_at" desc limit $1) "posts_comments"
  left join lateral (
    select json_build_array("posts_comments_author"."name") as "data"
    from (select * from "users" "posts_comments_author"
      where "posts_comments_author"."id" = "posts_comments"."author_id" limit $2
    ) "posts_comments_author"
  ) "posts_comments_author" on true
) "posts_comments" on true
where "posts"."id" = $3 limit $4;

-- drizzle-or: name email
-- any order
select "id", "name", "email", "karma" from "users"
where ("users"."name" = $1 or "users"."email" = $2);

-- drizzle-union: post post
-- any order
(select "author_id" from "posts" where "posts"."id" = $1)
union (select "author_id" from "comments" where "comments"."post_id" = $2);

-- drizzle-aggregates: user
select count(*), sum("score"), max("created_at") from "posts" where "posts"."author_id" = $1;

-- sqlalchemy-correlated-count: user 20
SELECT posts.id, posts.title,
  (SELECT count(comments.id) AS count_1 FROM comments WHERE comments.post_id = posts.id) AS comments
FROM posts WHERE posts.author_id = $1::BIGINT ORDER BY posts.created_at DESC LIMIT $2::INTEGER;

-- sqlalchemy-many-to-many: user 10
-- any order
SELECT anon_1.id, anon_1.title, anon_1.created_at, tags_1.id AS id_1, tags_1.name
FROM (SELECT posts.id AS id, posts.title AS title, posts.created_at AS created_at FROM posts
  WHERE posts.author_id = $1::BIGINT ORDER BY posts.created_at DESC LIMIT $2::INTEGER) AS anon_1
LEFT OUTER JOIN (post_tags AS post_tags_1 JOIN tags AS tags_1 ON tags_1.id = post_tags_1.tag_id)
  ON anon_1.id = post_tags_1.post_id
ORDER BY anon_1.created_at DESC;

-- sqlalchemy-keyset: forum time post 20
SELECT posts.id, posts.title FROM posts
WHERE posts.forum_id = $1::BIGINT
  AND (posts.created_at, posts.id) < ($2::TIMESTAMP WITH TIME ZONE, $3::BIGINT)
ORDER BY posts.created_at DESC, posts.id DESC LIMIT $4::INTEGER;

-- sqlalchemy-expression-index: lower-email
SELECT users.id, users.name, users.email, users.karma
FROM users WHERE lower(users.email) = $1::VARCHAR;

-- sqlalchemy-in-list: post post post post post
-- any order
SELECT comments.id, comments.post_id, comments.author_id, comments.body, comments.created_at
FROM comments
WHERE comments.post_id IN ($1::BIGINT, $2::BIGINT, $3::BIGINT, $4::BIGINT, $5::BIGINT);

-- sqlalchemy-with-in: user 10
WITH recent AS (SELECT comments.post_id AS post_id FROM comments
  WHERE comments.author_id = $1::BIGINT ORDER BY comments.created_at DESC LIMIT $2::INTEGER)
SELECT posts.id, posts.title FROM posts
WHERE posts.id IN (SELECT recent.post_id FROM recent) ORDER BY posts.id;

-- sqlalchemy-update-subquery: post
UPDATE posts SET comment_count=(SELECT count(comments.id) AS count_1 FROM comments
  WHERE comments.post_id = posts.id), updated_at=now()
WHERE posts.id = $1::BIGINT RETURNING posts.comment_count;
