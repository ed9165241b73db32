version: 2
models:
  - name: revenue
    description: Paid amounts by customer.
    columns:
      - name: customer_id
        description: The customer's key.
        data_tests:
          - unique
          - not_null
          - relationships: { arguments: { to: ref('customers'), field: id } }
  - name: paid_orders
    description: Orders with their customer's name.
    columns:
      - name: status
        description: Always paid.
        data_tests:
          - accepted_values: { arguments: { values: [paid] } }
