// Package overlay is a storage.Backend that reads another one and keeps its own writes in memory.
// It shows what log entries would do to a state without changing that state.
package overlay
