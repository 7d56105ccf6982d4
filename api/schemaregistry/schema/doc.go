// Package schema handles the three schema types of Kafka payloads: Avro, JSON Schema and Protobuf.
// It parses schemas, compares them for equality, and checks whether one schema can read data that
// was written with another. It stores nothing; package schemaregistry does that.
package schema
