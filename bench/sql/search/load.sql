-- At every size, a word w... is in 100 documents, "databases" is in half of them, and "report" in all.

INSERT INTO documents (id, body)
SELECT i, concat_ws(' ', 'A report on the', (ARRAY['databases', 'gardens'])[1 + i / 7 % 2], 'of',
  'w' || 1 + i::bigint * 7919 % (:rows / 100), 'and', 'a' || i % 11, 'b' || i % 101, 'c' || i % 1009,
  'd' || i % 10007, 'is in', 'e' || i % 100003, 'f' || i)
FROM generate_series(:from + 1, :to) s(i);
