// Package http serves the HTTP interface: rows, SQL, live queries, health checks, metrics, cluster
// administration and backups. It decodes requests and encodes responses, and leaves their semantics
// to the packages below it. routes.go lists the routes and the access that each requires. The
// handlers are in the subpackages, which DESIGN.md lists.
package http
