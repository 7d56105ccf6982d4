# NULL and three-valued logic.
CREATE TABLE b (k INTEGER PRIMARY KEY, p BOOLEAN, q BOOLEAN, n INTEGER, t TEXT)
INSERT INTO b VALUES (1, true, true, 1, 'x'), (2, true, false, NULL, ''), (3, true, NULL, 0, NULL), (4, false, true, 4, 'y'), (5, false, false, NULL, 'NULL'),
  (6, false, NULL, -1, 'x'), (7, NULL, true, 1, NULL), (8, NULL, false, NULL, NULL), (9, NULL, NULL, 9, 'z')
SELECT k, p AND q, p OR q, NOT p, p = q, p <> q, xor(p::INTEGER, q::INTEGER) FROM b
SELECT k, p IS TRUE, p IS NOT TRUE, p IS FALSE, p IS NOT FALSE, p IS NULL, p IS NOT NULL FROM b
SELECT k, p IS NULL, p IS NOT NULL, p ISNULL, p NOTNULL, p IS DISTINCT FROM q, p IS NOT DISTINCT FROM q FROM b
SELECT k FROM b WHERE p
SELECT k FROM b WHERE NOT p
SELECT k FROM b WHERE p AND q
SELECT k FROM b WHERE p OR q
SELECT k FROM b WHERE NOT (p AND q)
SELECT k FROM b WHERE NOT (p OR q)
SELECT k FROM b WHERE p = q
SELECT k FROM b WHERE p <> q
SELECT k FROM b WHERE p IS NOT DISTINCT FROM q
SELECT k FROM b WHERE n = NULL
SELECT k FROM b WHERE n <> NULL
SELECT k FROM b WHERE n IS NULL
SELECT k FROM b WHERE NOT (n > 0)
SELECT k FROM b WHERE n > 0 OR n <= 0
SELECT k FROM b WHERE n > 0 IS NULL
SELECT k FROM b WHERE (n > 0) IS NULL
SELECT k FROM b WHERE t IN ('x', NULL)
SELECT k FROM b WHERE t NOT IN ('x', 'y')
SELECT k FROM b WHERE t NOT IN ('x', NULL)
SELECT k FROM b WHERE (t IN ('x', NULL)) IS NULL
SELECT k FROM b WHERE t = ''
SELECT k FROM b WHERE n BETWEEN NULL AND 5
SELECT k FROM b WHERE n NOT BETWEEN NULL AND 0
SELECT k, coalesce(n, 100), coalesce(t, 'none'), nullif(n, 1), ifnull(n, -5), nullif(t, '') FROM b
SELECT k, CASE WHEN p THEN 'yes' WHEN q THEN 'maybe' ELSE 'no' END, CASE n WHEN 1 THEN 'one' WHEN NULL THEN 'never' END FROM b
SELECT k, CASE WHEN p IS NULL THEN n END, if(p, 1, 2) FROM b
SELECT k, n + NULL, n * 0, n || t, greatest(n, 3), least(NULL, n) FROM b
SELECT count(*), count(n), count(t), count(p), sum(n), avg(n), min(t), max(t) FROM b
SELECT count(*) FILTER (WHERE p), count(*) FILTER (p IS NULL), sum(n) FILTER (WHERE q), bool_and(p), bool_or(p) FROM b
SELECT sum(n), count(n), max(n), bool_and(p) FROM b WHERE k > 100
SELECT p, count(*), sum(n) FROM b GROUP BY p
SELECT p, q, count(*) FROM b GROUP BY p, q ORDER BY p NULLS FIRST, q NULLS LAST
SELECT DISTINCT p FROM b
SELECT DISTINCT n, t FROM b
SELECT count(DISTINCT p), count(DISTINCT t), count(DISTINCT (p, q)) FROM b
SELECT k, n FROM b ORDER BY n, k
SELECT k, n FROM b ORDER BY n DESC, k
SELECT k, n FROM b ORDER BY n NULLS FIRST, k DESC
SELECT k, t FROM b ORDER BY t ASC NULLS LAST, n DESC NULLS FIRST, k
SELECT NULL, NULL = NULL, NULL IS NULL, NULL AND false, NULL OR true, NOT NULL, NULL::INTEGER + 1
~ SELECT NULL::TEXT AS "NULL", NULL = NULL, NULL IS NULL, NULL AND false, NULL OR true, NOT NULL, NULL::INTEGER + 1
SELECT NULL IN (1, 2), 1 IN (NULL), 1 IN (1, NULL), 1 NOT IN (2, NULL), NULL NOT IN (SELECT 1 WHERE false)
SELECT 1 = ANY([1, NULL]), 2 = ANY([1, NULL]), 2 <> ALL([1, NULL]), 1 <> ALL([1, NULL])
SELECT [NULL] = [NULL], [1, NULL] < [1, 2]
# Rows are compared field by field, as the standard says; DuckDB compares them as it does lists.
SELECT (NULL, 1) = (NULL, 1), (1, 2) = (1, 3), (1, NULL) < (2, NULL), (NULL, 1) > (5, 0)
~
= NULL | false | true | NULL
SELECT a.k, c.k FROM b a JOIN b c ON a.p = c.q AND a.k = c.k
SELECT a.k, c.k FROM b a JOIN b c ON a.n = c.n WHERE a.k < c.k
SELECT a.k, c.k FROM b a JOIN b c ON a.n IS NOT DISTINCT FROM c.n WHERE a.k < c.k
SELECT p FROM b INTERSECT SELECT q FROM b WHERE k > 7
SELECT n FROM b EXCEPT SELECT 1
SELECT k FROM b WHERE EXISTS (SELECT 1 FROM b c WHERE c.n = b.n AND c.k <> b.k)
SELECT k FROM b WHERE n IN (SELECT n FROM b WHERE k > 6)
SELECT k FROM b WHERE n NOT IN (SELECT n FROM b WHERE k > 6)
SELECT k FROM b WHERE n NOT IN (SELECT n FROM b WHERE k = 9)
UPDATE b SET p = NOT p, n = n + 1
SELECT * FROM b
UPDATE b SET q = p AND q WHERE p IS NULL OR q
SELECT * FROM b
UPDATE b SET n = CASE WHEN n IS NULL THEN k ELSE NULL END WHERE n IS DISTINCT FROM 2
SELECT * FROM b
DELETE FROM b WHERE n = NULL
DELETE FROM b WHERE NOT q
SELECT k FROM b
DELETE FROM b WHERE q IS NULL AND coalesce(t, '') = ''
SELECT k FROM b
# Row comparisons that must stay one comparison.
SELECT x.k, y.k FROM b x ASOF JOIN b y ON (x.k // 4, x.k) >= (y.k // 4, y.k)
SELECT count(*) FROM range(2000) WHERE (floor(random() * 2), 0) IN ((0, 0), (1, 0))
