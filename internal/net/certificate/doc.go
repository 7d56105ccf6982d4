// Package certificate loads a node's certificate and trusted authorities from PEM files, and
// reloads them when the files change. New connections then use the new certificate, and open
// connections are unaffected. If the changed files are invalid, the previous contents stay in use.
//
// An [Authority] issues certificates for tests and for nodes that have no other certificate
// authority.
package certificate
