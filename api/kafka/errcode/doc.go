// Package errcode defines the error codes of the Kafka protocol, and an error type that carries
// one. The Kafka server and its coordinators share it.
package errcode
