{{ config(materialized='materialized_view', indexes=[{'columns': ['customer_id'], 'unique': true}]) }}
select customer_id, sum(amount) as total from {{ ref('orders') }} group by 1
