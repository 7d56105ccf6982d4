// Package cluster runs the servers of a chaos run. Each server is a real process with its own host
// and its own disk, which can be made to fail.
package cluster
