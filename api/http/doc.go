// Package http serves the HTTP interface: rows, SQL, live queries, health checks, metrics, cluster
// administration and backups. It decodes requests and encodes responses, and leaves their semantics
// to the packages below it. routes.go lists the routes and the access that each requires. errors.go
// has the single table that maps problem codes to HTTP statuses and SQLSTATEs.
package http
