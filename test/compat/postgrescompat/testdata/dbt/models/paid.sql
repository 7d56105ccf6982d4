select id, customer, total from {{ ref('orders') }} where state = 'paid'
