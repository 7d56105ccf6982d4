-- At every size, a room has about 250 messages, which are scattered over the table.

INSERT INTO messages
SELECT i, i * 2654435761 % 4294967291 % (:rows / 250) + 1, 'user' || i % 1000,
  'Have you seen ' || md5(i::text) || '? I will look at it after lunch.', to_timestamp(1700000000 + i)
FROM generate_series(:from + 1, :to) s(i);
