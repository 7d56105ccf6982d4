name: shop
profile: shop
flags:
  send_anonymous_usage_stats: false
seeds:
  +column_types:
    total: numeric(8,2)
