snapshots:
  - name: history
    relation: ref('orders')
    config:
      unique_key: id
      strategy: check
      check_cols: [state]
