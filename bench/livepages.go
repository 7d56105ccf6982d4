package main

import "context"

// The scripts in this file take the number of users.

const peopleTable = `CREATE ROLE staff; CREATE TABLE people (id TEXT PRIMARY KEY, name TEXT); GRANT SELECT, SUBSCRIBE ON people TO staff;
	INSERT INTO people SELECT 'u' || i, 'person ' || i FROM range(%[1]d) r(i);`

// All users are members of channel 0 and of another one. Each has reacted to one of the last 50
// messages of channel 0.
const (
	channelTables = peopleTable + `CREATE TABLE members (member TEXT, channel BIGINT, PRIMARY KEY (member, channel));
		CREATE TABLE messages (id BIGINT PRIMARY KEY, channel BIGINT, author TEXT, body TEXT); CREATE INDEX ON messages (channel, id);
		CREATE TABLE reactions (message BIGINT, member TEXT, PRIMARY KEY (message, member));
		CREATE POLICY joined ON messages USING (channel IN (SELECT channel FROM members WHERE member = current_user_id()));
		GRANT SELECT, SUBSCRIBE ON messages, reactions TO staff;
		INSERT INTO members SELECT 'u' || i, (i + 1) * j FROM range(%[1]d) a(i), range(2) b(j);
		INSERT INTO messages SELECT i, i %% 10, 'u' || (i // 10 %% %[1]d), 'message ' || i FROM range(20000) r(i);
		INSERT INTO reactions SELECT 19990 - i %% 50 * 10, 'u' || i FROM range(%[1]d) r(i)`
	channelShown = `SELECT m.id, m.body, p.name AS author, (SELECT count(*) FROM reactions WHERE message = m.id) AS reactions,
		EXISTS (SELECT 1 FROM reactions WHERE message = m.id AND member = current_user_id()) AS reacted
		FROM messages m JOIN people p ON p.id = m.author WHERE m.channel = 0 ORDER BY m.id DESC LIMIT 50`
)

func (b liveBench) liveChannel(ctx context.Context) error {
	return b.withCrowd(ctx, b.crowdUsers(), channelTables, crowdQuery{"channel", channelShown, []crowdWrite{
		{name: "a reaction", sql: "INSERT INTO reactions VALUES (19990, 'guest%d')"},
		{name: "a message", sql: "INSERT INTO messages VALUES (%d, 0, 'u0', 'another')"},
	}})
}

// All users are in conversation 0, and each pair of users has 19 more. A conversation has 10
// messages, of which its members have read different numbers.
const (
	inboxTables = peopleTable + `CREATE TABLE conversations (id BIGINT PRIMARY KEY, title TEXT);
		CREATE TABLE members (member TEXT, conversation BIGINT, last_read BIGINT, PRIMARY KEY (member, conversation));
		CREATE TABLE messages (conversation BIGINT, id BIGINT, body TEXT, PRIMARY KEY (conversation, id));
		CREATE POLICY own ON members USING (member = current_user_id());
		CREATE POLICY joined ON messages USING (conversation IN (SELECT conversation FROM members WHERE member = current_user_id()));
		GRANT SELECT, SUBSCRIBE ON conversations, members, messages TO staff;
		INSERT INTO members SELECT 'u' || i, CASE WHEN j = 0 THEN 0 ELSE i // 2 * 20 + j END, (i + j) %% 10 FROM range(%[1]d) a(i), range(20) b(j);
		INSERT INTO conversations SELECT DISTINCT conversation, 'conversation ' || conversation FROM members;
		INSERT INTO messages SELECT id, j, 'message ' || j FROM conversations, range(10) b(j)`
	inboxShown = `SELECT c.id, c.title, (SELECT max(id) FROM messages WHERE conversation = c.id) AS last_id,
		(SELECT body FROM messages WHERE conversation = c.id ORDER BY id DESC LIMIT 1) AS last_message,
		(SELECT count(*) FROM messages WHERE conversation = c.id AND id > m.last_read) AS unread
		FROM members m JOIN conversations c ON c.id = m.conversation WHERE m.member = current_user_id() ORDER BY last_id DESC, c.id LIMIT 50`
)

func (b liveBench) liveInbox(ctx context.Context) error {
	return b.withCrowd(ctx, b.crowdUsers(), inboxTables, crowdQuery{"inbox", inboxShown, []crowdWrite{
		{name: "a direct message", sql: "INSERT INTO messages VALUES (1, %d, 'another')", reaches: 2},
		{name: "a message to all", sql: "INSERT INTO messages VALUES (0, %d, 'another')"},
	}})
}

// Each user follows u0 and up to 19 other authors. An author has 20 posts with 3 likes each. The
// newest post, number 1000000000, is by u0.
const (
	timelineTables = peopleTable + `CREATE TABLE follows (follower TEXT, author TEXT, PRIMARY KEY (follower, author));
		CREATE TABLE posts (id BIGINT PRIMARY KEY, author TEXT, body TEXT); CREATE INDEX ON posts (author, id);
		CREATE TABLE likes (post BIGINT, member TEXT, PRIMARY KEY (post, member));
		CREATE POLICY own ON follows USING (follower = current_user_id());
		GRANT SELECT, SUBSCRIBE ON follows, posts, likes TO staff;
		INSERT INTO follows SELECT DISTINCT 'u' || i, 'u' || CASE WHEN j = 0 THEN 0 ELSE (i + j * 37) %% %[1]d END FROM range(%[1]d) a(i), range(20) b(j);
		INSERT INTO posts SELECT i, 'u' || (i %% %[1]d), 'post ' || i FROM range(%[1]d * 20) r(i);
		INSERT INTO posts VALUES (1000000000, 'u0', 'the newest post');
		INSERT INTO likes SELECT id, 'u' || j FROM posts, range(3) b(j)`
	timelineShown = `SELECT s.id, s.body, p.name AS author, (SELECT count(*) FROM likes WHERE post = s.id) AS likes
		FROM follows f JOIN posts s ON s.author = f.author JOIN people p ON p.id = s.author
		WHERE f.follower = current_user_id() ORDER BY s.id DESC LIMIT 50`
)

func (b liveBench) liveTimeline(ctx context.Context) error {
	return b.withCrowd(ctx, b.crowdUsers(), timelineTables, crowdQuery{"timeline", timelineShown, []crowdWrite{
		{name: "a like", sql: "INSERT INTO likes VALUES (1000000000, 'guest%d')"},
		{name: "a popular author's post", sql: "INSERT INTO posts VALUES (%d, 'u0', 'another')"},
	}})
}

const (
	backlogTables = `CREATE TABLE people (id BIGINT PRIMARY KEY, name TEXT);
		CREATE TABLE issues (id BIGINT PRIMARY KEY, project BIGINT, title TEXT, assignee BIGINT); CREATE INDEX ON issues (project, id);
		CREATE TABLE members (member TEXT, project BIGINT, PRIMARY KEY (member, project));
		CREATE POLICY joined ON issues USING (project IN (SELECT project FROM members WHERE member = current_user_id()));
		CREATE ROLE staff; GRANT SELECT, SUBSCRIBE ON issues, people TO staff;
		INSERT INTO people SELECT i, 'person ' || i FROM range(1000) r(i);
		INSERT INTO issues SELECT i, i %% 10, 'issue ' || i, i // 10 %% 1000 FROM range(50000) r(i);
		INSERT INTO members SELECT 'u' || i, 0 FROM range(%d) r(i)`
	backlogShown = `SELECT i.id, i.title, p.name AS assignee FROM issues i LEFT JOIN people p ON p.id = i.assignee WHERE i.project = 0 ORDER BY i.id`
)

func (b liveBench) liveLargeJoin(ctx context.Context) error {
	return b.withCrowd(ctx, 1, backlogTables, crowdQuery{"join of 5,000 rows", backlogShown, []crowdWrite{
		{name: "a new title", sql: "UPDATE issues SET title = 'title %d' WHERE id = 25000"},
	}})
}

// Each query has a stream of its own, so that both start with 4,000 tokens.
const (
	tokenTables = `CREATE TABLE tokens (stream BIGINT, version BIGINT, text TEXT, PRIMARY KEY (stream, version)) WITH (type = 'events');
		CREATE ROLE staff; GRANT SELECT, SUBSCRIBE ON tokens TO staff;
		INSERT INTO tokens (stream, text) SELECT i, 'token ' || j FROM range(2 * %d) a(i), range(4000) b(j)`
	tokensShown = `SELECT version, text FROM tokens WHERE stream = `
)

func (b liveBench) liveTokens(ctx context.Context) error {
	err := b.withCrowd(ctx, 1, tokenTables,
		crowdQuery{"unordered", tokensShown + "0", []crowdWrite{{name: "a token", sql: "INSERT INTO tokens (stream, text) VALUES (0, '%d')"}}},
		crowdQuery{"ordered", tokensShown + "1 ORDER BY version", []crowdWrite{{name: "a token", sql: "INSERT INTO tokens (stream, text) VALUES (1, '%d')"}}})
	b.ratio("a token, ordered / unordered", "ordered: a token, ms of CPU", "unordered: a token, ms of CPU", "")
	return err
}
