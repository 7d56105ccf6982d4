// Package recordbatch encodes and decodes Kafka record batches in format version 2, with or without
// compression. Producers and consumers use a batch to transfer many records at once.
package recordbatch
