// Package payload converts the payloads of Kafka producers that use a schema registry into rows, as
// the JSON text that the rows endpoint accepts. A Decoder is created once for a schema and can then
// decode any number of payloads.
package payload
