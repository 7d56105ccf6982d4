// Package kafkaflink runs the exactly-once Kafka sink of Apache Flink against a table with
// constraints, while the server and the job restart. `make kafka-flink` runs it.
package kafkaflink
