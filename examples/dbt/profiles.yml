rentals:
  target: mesh
  outputs:
    mesh:
      type: postgres
      host: "{{ env_var('PGHOST', '127.0.0.1') }}"
      port: "{{ env_var('PGPORT', '5432') | int }}"
      user: "{{ env_var('PGUSER', 'shoal') }}"
      password: "{{ env_var('PGPASSWORD', '') }}"
      dbname: shoal
      schema: rentals
      threads: 4
