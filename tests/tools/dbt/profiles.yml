shop:
  target: test
  outputs:
    test:
      type: postgres
      host: 127.0.0.1
      port: "{{ env_var('PGPORT') | as_number }}"
      user: tester
      password: ""
      dbname: alluvium
      schema: analytics
      threads: 4
