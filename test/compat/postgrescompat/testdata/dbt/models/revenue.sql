{{ config(materialized='table') }}
select customer, sum(total) as total from {{ ref('paid') }} group by 1
