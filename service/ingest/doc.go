// Package ingest writes a stream of rows of any length to a table, independently of the protocol
// that carries them.
//
// A Loader splits its input into chunks and writes them in order. Each chunk is applied atomically,
// so a failed load leaves a prefix of the rows, which Result describes. Chunk boundaries depend only
// on the input, so a retry with the same idempotency key resumes the load. With Rejects, invalid
// rows are diverted to a second table instead of ending the load. The subpackage rowjson converts
// each row to a mutation.
//
// The caller is responsible for authorization, for decoding the transport and for the response.
package ingest
