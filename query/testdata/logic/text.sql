# Text: comparison by bytes, Unicode, LIKE, functions, blobs, UUIDs.
CREATE TABLE x (k INTEGER PRIMARY KEY, a TEXT, b TEXT, c BLOB, u UUID)
# DuckDB takes X'00FF' for the text x00FF.
INSERT INTO x VALUES (1, 'apple', 'A_pple%', X'00FF', '00000000-0000-0000-0000-000000000001'),
  (2, 'Banana', 'banana', X'', 'ffffffff-ffff-ffff-ffff-ffffffffffff'),
  (3, '', '', X'41', '7fffffff-ffff-ffff-ffff-ffffffffffff'), (4, NULL, 'null', NULL, NULL),
  (5, 'über Straße', 'ÜBER STRASSE', X'C3BC', '80000000-0000-0000-0000-000000000000'),
  (6, 'a''b"c\d', 'tab	end', X'5C', '8B1AB7D1-0000-4000-8000-0123456789AB'),
  (7, '日本語 🎉', '👩‍👩‍👧 e' || chr(769), X'F09F8E89', '{8b1ab7d1-0000-4000-8000-0123456789ac}'),
  (8, ' padded ', 'NULL', X'20', '8b1ab7d1000040008000000000000000')
~ INSERT INTO x VALUES (1, 'apple', 'A_pple%', '\x00\xFF'::BLOB, '00000000-0000-0000-0000-000000000001'), (2, 'Banana', 'banana', '', 'ffffffff-ffff-ffff-ffff-ffffffffffff'), (3, '', '', 'A', '7fffffff-ffff-ffff-ffff-ffffffffffff'), (4, NULL, 'null', NULL, NULL), (5, 'über Straße', 'ÜBER STRASSE', '\xC3\xBC', '80000000-0000-0000-0000-000000000000'), (6, 'a''b"c\d', 'tab	end', '\x5C', '8B1AB7D1-0000-4000-8000-0123456789AB'), (7, '日本語 🎉', '👩‍👩‍👧 e' || chr(769), '\xF0\x9F\x8E\x89', '{8b1ab7d1-0000-4000-8000-0123456789ac}'), (8, ' padded ', 'NULL', ' ', '8b1ab7d1000040008000000000000000')
SELECT * FROM x
SELECT k, a FROM x ORDER BY a, k
SELECT k, a FROM x ORDER BY a DESC NULLS FIRST, k
SELECT k, b FROM x ORDER BY lower(b), k
SELECT k, c FROM x ORDER BY c, k
SELECT k, u FROM x ORDER BY u, k
SELECT min(a), max(a), min(u), max(u), min(c), max(c) FROM x
SELECT k, length(a), strlen(a), octet_length(c), length(b), bit_length(a) FROM x
SELECT k, upper(a), lower(a), upper(b), reverse(a), initcap(b) FROM x
! unknown_function
SELECT k, upper(a), lower(a), upper(b), lower(b), reverse(a) FROM x
SELECT k, trim(a), ltrim(a), rtrim(a), trim(a, 'ae'), lpad(a, 8, '*'), rpad(a, 3, '*') FROM x
SELECT k, substring(a, 2, 3), substr(a, -3), a[2], a[2:3], left(a, 2), right(a, 2), left(a, -1) FROM x
SELECT k, position('a' IN a), strpos(a, 'an'), instr(a, 'p'), contains(a, ' '), starts_with(a, 'a'), ends_with(a, 'e') FROM x
SELECT k, a || b, concat(a, b), concat_ws('-', a, b, k), a || NULL FROM x
~ SELECT k, a || b, concat(a, b), concat_ws('-', a, b, k), (a || NULL)::TEXT AS "(a || NULL)" FROM x
SELECT k, replace(a, 'a', 'AA'), translate(a, 'ab', 'xy'), repeat(a, 2), split_part(a, 'a', 2), string_split(a, 'a') FROM x
SELECT k, ascii(a), unicode(a), chr(65 + k), md5(a), sha256(a)[1:8] FROM x
SELECT k, a < 'b', a <= 'apple', a > 'Z', a <> '', a = 'APPLE' FROM x
SELECT k FROM x WHERE a LIKE 'a%'
SELECT k FROM x WHERE a LIKE '%a%'
SELECT k FROM x WHERE a NOT LIKE '%a%'
SELECT k FROM x WHERE a ILIKE 'B%'
SELECT k FROM x WHERE a LIKE '_____'
SELECT k FROM x WHERE a LIKE '日__%'
SELECT k FROM x WHERE a LIKE ''
SELECT k FROM x WHERE b LIKE 'A\_%\%' ESCAPE '\'
SELECT k FROM x WHERE b LIKE 'A$_%$%' ESCAPE '$'
SELECT k FROM x WHERE a LIKE '%\d'
SELECT k FROM x WHERE a LIKE b
SELECT k FROM x WHERE a ILIKE b
SELECT k FROM x WHERE a SIMILAR TO '(apple|ban.*)'
SELECT k FROM x WHERE regexp_matches(a, '^[A-Z]')
SELECT k FROM x WHERE a ~ '[a-z]+'
SELECT k, regexp_replace(a, '[aeiou]', '.', 'g'), regexp_extract(a, '([a-z])([a-z])', 2) FROM x
SELECT k FROM x WHERE a GLOB 'a*'
SELECT k FROM x WHERE a COLLATE NOCASE = 'BANANA'
SELECT k FROM x WHERE c = X'00ff'
~ SELECT k FROM x WHERE c = '\x00\xFF'::BLOB
SELECT X'00Ff' AS a, x'' AS b, 'X''41''' AS c
~ SELECT '\x00\xFF'::BLOB AS a, ''::BLOB AS b, 'X''41''' AS c
SELECT k FROM x WHERE c > '\x41'::BLOB
SELECT k, c::TEXT, hex(c), base64(c) FROM x
SELECT k FROM x WHERE u = '8b1ab7d1-0000-4000-8000-0123456789ab'
SELECT k FROM x WHERE u > '80000000-0000-0000-0000-000000000000' ORDER BY u
SELECT k, u::TEXT, u::TEXT < '8' FROM x
SELECT 'abc' < 'abd', 'a' < 'B', 'Z' < 'a', 'a' < 'ab', '10' < '9', 'é' > 'z'
SELECT 'it''s', 'a' || 'b' || 1, 'a' || NULL, concat('a', NULL, 'b'), '\n', E'a\nb', $$dollar 'quoted'$$
~ SELECT 'it''s', 'a' || 'b' || 1, NULL::TEXT AS "('a' || NULL)", concat('a', NULL, 'b'), '\n', E'a\nb', $$dollar 'quoted'$$
SELECT 'ab' 'cd'
! syntax_error
SELECT string_agg(a, ',' ORDER BY k), string_agg(DISTINCT left(a, 1), '' ORDER BY left(a, 1)) FROM x
SELECT lower(left(a, 1)) AS l, count(*) FROM x GROUP BY l
SELECT levenshtein('kitten', 'sitting'), jaccard('duck', 'luck'), damerau_levenshtein('ab', 'ba'), hamming('duck', 'luck')
SELECT 'a'::BLOB, '\xAA\x41'::BLOB
SELECT 'ü'::BLOB AS a, '\x4142'::BLOB AS b
~ SELECT encode('ü') AS a, 'AB'::BLOB AS b
SELECT '\x4'::BLOB
! invalid_value
SELECT 'x'::UUID
! invalid_value
SELECT format('{} {}', 'a', 1), printf('%s-%d', 'a', 5), bar(5, 0, 10, 10)
SELECT strip_accents('ÀÉü'), nfc_normalize('é') = 'é', array_extract('abc', 2), ord('a')
UPDATE x SET a = a || '!', b = upper(b) WHERE a LIKE '%a%'
SELECT k, a, b FROM x
UPDATE x SET b = replace(b, 'A', ''), c = 'z'::BLOB WHERE a ILIKE 'ban%' OR a IS NULL
SELECT k, a, b, c FROM x
UPDATE x SET a = lower(a), u = NULL WHERE length(a) > 8
SELECT k, a, u FROM x
DELETE FROM x WHERE a = ''
DELETE FROM x WHERE b LIKE '%NULL%'
SELECT k, a FROM x ORDER BY k
CREATE TABLE keyed (t TEXT, u UUID, n INTEGER, PRIMARY KEY (t, u))
INSERT INTO keyed VALUES ('a', '00000000-0000-0000-0000-000000000001', 1), ('a' || chr(1), '00000000-0000-0000-0000-000000000001', 2),
  ('', '00000000-0000-0000-0000-000000000001', 3), ('A', '00000000-0000-0000-0000-000000000001', 4), ('a', '00000000-0000-0000-0000-000000000002', 5)
INSERT INTO keyed VALUES ('a', '00000000-0000-0000-0000-000000000002', 6)
! duplicate_key
SELECT n FROM keyed WHERE t = 'a'
SELECT n FROM keyed WHERE t = 'a' AND u = '00000000-0000-0000-0000-000000000002'
SELECT n FROM keyed WHERE t = '' AND u = '00000000-0000-0000-0000-000000000001'
SELECT n, t FROM keyed WHERE t >= 'A' ORDER BY t, u
