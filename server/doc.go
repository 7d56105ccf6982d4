// Package server starts a server. It opens the components in dependency order and closes them in
// reverse order. It also opens the data directory of a stopped server, to verify it or to restore a
// backup into it.
//
// The package is internal to this repository. Other programs start a server with the package
// kalamlog.dev/kalam.
package server
