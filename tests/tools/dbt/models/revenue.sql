{{ config(materialized='table') }}
select customer_id, name, sum(amount) as total, count(*) as orders
from {{ ref('paid_orders') }} group by 1, 2
