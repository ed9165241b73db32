snapshots:
  - name: customer_history
    relation: ref('customers')
    config: { unique_key: id, strategy: check, check_cols: all, hard_deletes: invalidate }
  - name: order_history
    relation: ref('orders')
    config: { unique_key: id, strategy: timestamp, updated_at: ordered_at }
