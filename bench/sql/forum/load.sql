-- Each statement runs for consecutive ranges :from to :to that cover 0 to :rows, the number of
-- comments. At every size, a post has 10 comments and 2 tags, and a user has 25 posts and about 250
-- comments. The rows of one parent are scattered over their table.

INSERT INTO users
SELECT i, 'user' || i, 'User' || i || '@example.com', i::bigint * 7919 % 1000
FROM generate_series(:from / 250 + 1, :to / 250) s(i);

INSERT INTO posts (id, forum_id, author_id, title, score, comment_count, created_at)
SELECT i, i * 2654435761 % 4294967291 % 20 + 1, i::bigint * 7907 % (:rows / 250) + 1,
  'A question about ' || md5(i::text), i % 97, 10, to_timestamp(1700000000 + i * 10)
FROM generate_series(:from / 10 + 1, :to / 10) s(i);

INSERT INTO post_tags
SELECT (i + 1) / 2, i::bigint * 37 % 100 + 1
FROM generate_series(:from / 5 + 1, :to / 5) s(i);

INSERT INTO comments
SELECT i, i::bigint * 7919 % (:rows / 10) + 1, i * 2654435761 % 4294967291 % (:rows / 250) + 1,
  'I had the same problem with ' || md5(i::text) || ', and the second answer solved it for me.',
  to_timestamp(1700000000 + i)
FROM generate_series(:from + 1, :to) s(i);
