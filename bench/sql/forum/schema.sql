CREATE TABLE users (
  id BIGINT PRIMARY KEY,
  name TEXT NOT NULL UNIQUE,
  email TEXT NOT NULL UNIQUE,
  karma INTEGER NOT NULL
);
CREATE INDEX users_lower_email ON users (lower(email));

CREATE TABLE forums (id BIGINT PRIMARY KEY, slug TEXT NOT NULL, title TEXT NOT NULL);
INSERT INTO forums SELECT i, 'forum-' || i, 'Forum ' || i FROM generate_series(1, 20) s(i);

CREATE TABLE tags (id BIGINT PRIMARY KEY, name TEXT NOT NULL);
INSERT INTO tags SELECT i, 'tag-' || i FROM generate_series(1, 100) s(i);

CREATE TABLE posts (
  id BIGINT PRIMARY KEY,
  forum_id BIGINT NOT NULL REFERENCES forums,
  author_id BIGINT NOT NULL REFERENCES users,
  title TEXT NOT NULL,
  score INTEGER NOT NULL,
  comment_count INTEGER NOT NULL,
  created_at TIMESTAMPTZ NOT NULL,
  updated_at TIMESTAMPTZ
);
CREATE INDEX posts_forum ON posts (forum_id, created_at, id);
CREATE INDEX posts_author ON posts (author_id, created_at);

CREATE TABLE post_tags (
  post_id BIGINT REFERENCES posts,
  tag_id BIGINT REFERENCES tags,
  PRIMARY KEY (post_id, tag_id)
);

CREATE TABLE comments (
  id BIGINT PRIMARY KEY,
  post_id BIGINT NOT NULL REFERENCES posts,
  author_id BIGINT NOT NULL REFERENCES users,
  body TEXT NOT NULL,
  created_at TIMESTAMPTZ NOT NULL
);
CREATE INDEX comments_post ON comments (post_id, created_at);
CREATE INDEX comments_author ON comments (author_id, created_at);
