package raftstore

import (
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/lni/dragonboat/v4/logger"
)

// logTarget receives dragonboat's messages. It is global because dragonboat has one logger factory
// per process and panics if it is set twice. The most recently set logger receives the messages of
// all hosts.
var logTarget struct {
	once   sync.Once
	target atomic.Pointer[slog.Logger]
}

// setLogger sends dragonboat's warnings and errors to l.
func setLogger(l *slog.Logger) {
	logTarget.target.Store(l)
	logTarget.once.Do(func() {
		// A panic means that the embedding program has set its own factory, which is acceptable.
		defer func() { _ = recover() }()
		logger.SetLoggerFactory(func(name string) logger.ILogger { return raftLogger(name) })
	})
}

// raftLogger implements logger.ILogger for one of dragonboat's packages.
type raftLogger string

// SetLevel implements logger.ILogger. The level is fixed.
func (raftLogger) SetLevel(logger.LogLevel) {}

// Debugf implements logger.ILogger.
func (raftLogger) Debugf(string, ...any) {}

// Infof implements logger.ILogger.
func (raftLogger) Infof(string, ...any) {}

// Warningf implements logger.ILogger. It logs at debug level, because dragonboat issues many
// warnings during every normal start.
func (l raftLogger) Warningf(format string, args ...any) {
	logTarget.target.Load().Debug("raft warning", "message", firstLine(fmt.Sprintf(format, args...)), "package", string(l))
}

// Errorf implements logger.ILogger.
func (l raftLogger) Errorf(format string, args ...any) {
	logTarget.target.Load().Warn("raft error", "message", firstLine(fmt.Sprintf(format, args...)), "package", string(l))
}

// Panicf implements logger.ILogger, whose contract is to panic.
func (l raftLogger) Panicf(format string, args ...any) {
	message := fmt.Sprintf(format, args...)
	logTarget.target.Load().Error("raft panic", "message", firstLine(message), "package", string(l))
	panic(message)
}

// firstLine removes the stack trace that dragonboat appends to errors.
func firstLine(s string) string {
	line, _, _ := strings.Cut(s, "\n")
	return line
}
