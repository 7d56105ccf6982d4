// Package layered implements a storage.Backend that reads from another backend and keeps its own
// writes in memory. It previews the effect of log entries on a state without modifying that state.
package layered
