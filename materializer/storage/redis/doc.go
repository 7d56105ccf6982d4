// Package redis stores the state in a Redis server, under a separate key prefix for each node. It
// is intended for installations that already operate Redis, with backups and monitoring. The server
// must be able to report when a write is durable. Open returns an error if it cannot.
package redis
