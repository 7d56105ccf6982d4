package raftstore

import (
	"log/slog"
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	setLogger(slog.Default())
	goleak.VerifyTestMain(m)
}
