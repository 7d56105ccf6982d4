\d
\dt "BackOffice".*
\di
\dv
\dm
\ds
\dn+
\d+ customers
\d orders
\d "BackOffice"."Notes"
\d+ large
\d+ by_mood
\d tickets
\d orders_id_seq
\d customers_folded
\d orders_by_customer
\dT+
\du ann|clerks
\dp
\ddp
\df+
\da
\dD
\dd
\dO
\do
\dE
\dy
\dP
\dX
\dRp
\drds
\l kalam
\sv a_larger
