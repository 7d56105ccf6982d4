# UPDATE and DELETE that find rows and values with a query: subqueries, FROM, USING, WITH.
CREATE TABLE acc (id INTEGER PRIMARY KEY, name TEXT, n INTEGER, total DECIMAL(10,2))
CREATE TABLE mov (acc INTEGER, seq INTEGER, amount DECIMAL(8,2), kind TEXT, PRIMARY KEY (acc, seq))
INSERT INTO acc VALUES (1, 'ann', 0, 0), (2, 'bob', NULL, 10), (3, 'cat', 3, NULL), (4, 'dan', 4, 4), (5, 'eve', 5, 5)
INSERT INTO mov VALUES (1, 1, 10, 'in'), (1, 2, -3.5, 'out'), (2, 1, 7, 'in'), (3, 1, NULL, 'in'), (3, 2, 1, NULL), (9, 1, 100, 'lost')
UPDATE acc SET total = (SELECT sum(amount) FROM mov WHERE mov.acc = acc.id)
SELECT * FROM acc
UPDATE acc SET n = (SELECT count(*) FROM mov WHERE acc = acc.id) WHERE id IN (SELECT acc FROM mov WHERE kind = 'in')
SELECT * FROM acc
UPDATE acc SET name = upper(name) WHERE EXISTS (SELECT 1 FROM mov WHERE mov.acc = acc.id AND amount < 0)
UPDATE acc SET name = name || '?' WHERE id NOT IN (SELECT acc FROM mov)
UPDATE acc SET n = 100 WHERE total > (SELECT avg(total) FROM acc)
UPDATE acc SET n = m.seq, name = acc.name || m.kind FROM mov m WHERE m.acc = acc.id AND m.seq = 2
SELECT * FROM acc
UPDATE acc AS a SET total = a.total + s.t FROM (SELECT acc, sum(amount) AS t FROM mov GROUP BY acc) s WHERE s.acc = a.id AND s.t > 0
WITH big AS (SELECT acc FROM mov WHERE amount > 6) UPDATE acc SET n = -1 FROM big WHERE big.acc = acc.id
UPDATE acc SET n = x.v FROM (VALUES (1, 11), (5, 55), (77, 0)) x(id, v) WHERE x.id = acc.id
UPDATE acc SET n = o.n FROM acc o WHERE o.id = acc.id + 1
SELECT * FROM acc
UPDATE acc SET name = regexp_replace(name, '[a-z]+', 'x'), total = round(total, 0) WHERE regexp_matches(name, '^[a-z]')
UPDATE acc SET n = (SELECT 1 WHERE false) WHERE id = 1
SELECT * FROM acc
DELETE FROM mov USING acc WHERE acc.id = mov.acc AND acc.n IS NULL
DELETE FROM mov WHERE acc NOT IN (SELECT id FROM acc)
SELECT * FROM mov
DELETE FROM acc WHERE total = (SELECT max(total) FROM acc)
DELETE FROM acc WHERE (id, name) IN (SELECT 3, name FROM acc)
WITH gone AS (SELECT id FROM acc ORDER BY id DESC LIMIT 1) DELETE FROM acc USING gone WHERE gone.id = acc.id
SELECT * FROM acc
SELECT * FROM mov
WITH src AS (SELECT id + 20 AS id, name FROM acc) INSERT INTO acc (id, name) SELECT * FROM src
UPDATE acc SET n = (SELECT id, n FROM acc)
! syntax_error
UPDATE acc SET n = (SELECT id FROM acc) WHERE id = 1
! cardinality_violation
UPDATE acc SET n = nope.n FROM mov WHERE mov.acc = acc.id
! unknown_table
SELECT * FROM acc
