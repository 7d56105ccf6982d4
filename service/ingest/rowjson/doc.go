// Package rowjson converts rows written as JSON objects into mutations of a table. All protocols
// use it, so the same text produces the same row over HTTP and Kafka.
package rowjson
