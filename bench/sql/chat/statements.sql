-- The format is that of forum/statements.sql. A user stands for a room.

-- newest-50: user
SELECT id, author, body, sent_at FROM messages WHERE room = $1 ORDER BY sent_at DESC LIMIT 50;
