CREATE TABLE messages (
  id BIGINT PRIMARY KEY,
  room BIGINT NOT NULL,
  author TEXT NOT NULL,
  body TEXT NOT NULL,
  sent_at TIMESTAMPTZ NOT NULL
);
CREATE INDEX messages_room ON messages (room, sent_at);
