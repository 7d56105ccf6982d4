// Package logstart applies changes to system.log_starts, the table through which retention advances
// the log start offset of a partition. It rejects a change that would move the offset backward or
// remove the only copy of a change, and passes accepted changes on to the log.
package logstart
