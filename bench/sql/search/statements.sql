-- Searches, in the format of forum/statements.sql.

-- one-word: word
SELECT id, body FROM documents WHERE words @@ plainto_tsquery('english', $1) ORDER BY id;

-- rare-and-common: word
SELECT count(*) FROM documents WHERE words @@ plainto_tsquery('english', 'database reports ' || $1);

-- phrase: word
SELECT id FROM documents WHERE words @@ phraseto_tsquery('english', 'gardens of ' || $1) ORDER BY id;

-- ranked: word
SELECT id, body, ts_rank(words, query) AS rank FROM documents, websearch_to_tsquery('english', $1) query
WHERE words @@ query ORDER BY rank DESC, id LIMIT 10;
