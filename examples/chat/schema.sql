CREATE ROLE member; -- of everyone who signs up

CREATE TABLE profiles (id TEXT PRIMARY KEY DEFAULT current_user_id(), name TEXT CHECK (length(name) BETWEEN 1 AND 40));
CREATE TABLE rooms (name TEXT PRIMARY KEY CHECK (name <> ''), owner TEXT NOT NULL DEFAULT current_user_id());
CREATE TABLE members (member TEXT DEFAULT current_user_id(), room TEXT, seen INTEGER NOT NULL DEFAULT 0,
  PRIMARY KEY (member, room));
CREATE INDEX ON members (room);
CREATE TABLE keystrokes (room TEXT, author TEXT DEFAULT current_user_id(), at TIMESTAMPTZ DEFAULT now(),
  PRIMARY KEY (room, author));

-- An event table numbers the messages of each room without gaps, so an unread count is a subtraction.
CREATE TABLE messages (room TEXT, number BIGINT, author TEXT DEFAULT current_user_id(),
  body TEXT NOT NULL CHECK (length(body) BETWEEN 1 AND 4000), PRIMARY KEY (room, number)) WITH (type = 'events');

-- Rows leave this view as time passes.
CREATE MATERIALIZED VIEW typing AS
  SELECT room, author FROM keystrokes WHERE at > now() - INTERVAL '4 seconds' AND at < now() + INTERVAL '1 second';

-- The owner of a room adds and removes its members, and only they can read and write in it.
CREATE POLICY directory ON profiles FOR SELECT USING (true);
CREATE POLICY own ON profiles USING (id = current_user_id());
CREATE POLICY own ON rooms USING (owner = current_user_id());
CREATE POLICY own ON members FOR SELECT USING (member = current_user_id());
CREATE POLICY mark_read ON members FOR UPDATE USING (member = current_user_id());
CREATE POLICY only_own ON members AS RESTRICTIVE FOR UPDATE USING (member = current_user_id());
CREATE POLICY manage ON members USING (room IN (SELECT name FROM rooms WHERE owner = current_user_id()));
CREATE POLICY joined ON typing USING (room IN (SELECT room FROM members WHERE member = current_user_id()));
CREATE POLICY joined ON messages USING (room IN (SELECT room FROM members WHERE member = current_user_id()));
CREATE POLICY joined ON keystrokes
  USING (author = current_user_id() AND room IN (SELECT room FROM members WHERE member = current_user_id()));

GRANT SELECT, SUBSCRIBE ON messages, typing TO member;
GRANT SELECT, SUBSCRIBE, INSERT, UPDATE ON profiles, keystrokes TO member;
GRANT SELECT, INSERT ON rooms TO member;
GRANT SELECT, SUBSCRIBE, INSERT (member, room), UPDATE (seen), DELETE ON members TO member;
GRANT INSERT (room, body) ON messages TO member;
