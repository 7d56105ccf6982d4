// Package protocol implements Kafka's wire format where package kmsg does not suffice. It reads
// frames with bounded memory, validates bodies before they are decoded, encodes responses without
// copying their records, and builds the error response for any request.
package protocol
