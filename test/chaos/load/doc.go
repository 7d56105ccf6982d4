// Package load implements the clients of a chaos run: HTTP writers and readers, live queries over
// server-sent events, Kafka consumers and a consumer group. The clients connect to any node, switch
// to another when it fails, and record their operations and observations.
package load
