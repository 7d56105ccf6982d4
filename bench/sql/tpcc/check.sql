-- Every column is true unless a transaction was lost or applied in part.
SELECT (SELECT sum(ytd) FROM warehouse) = (SELECT sum(ytd) FROM district),
  (SELECT sum(ytd) FROM warehouse) = (SELECT coalesce(sum(amount), 0) FROM history),
  (SELECT sum(next_order) FROM district) = (SELECT count(*) FROM orders),
  (SELECT sum(line_count) FROM orders) = (SELECT count(*) FROM order_line),
  (SELECT count(*) FROM new_order) = (SELECT count(*) FROM orders WHERE carrier IS NULL),
  (SELECT sum(balance) FROM customer) + (SELECT sum(ytd) FROM warehouse)
    = (SELECT coalesce(sum(amount), 0) FROM order_line WHERE delivered_at IS NOT NULL);
